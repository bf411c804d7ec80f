#!/usr/bin/env bash
# Runs the compiler for cargo.sh. A profile finds a function by its symbol, which contains a hash of `-C metadata`.
# Cargo derives that value from versions, features, the target and the path of cargo-auditable. So one profile would fit only one build.
case ${CARGO_PKG_NAME:-} in
zk-*) metadata=$CARGO_PKG_NAME ;;
*) metadata=${CARGO_PKG_NAME:-}-${CARGO_PKG_VERSION:-} ;;
esac

# Cargo can set link-time optimisation only for all programs of a build. It needs the bitcode of each library.
arguments=("${@/#metadata=*/metadata=$metadata}")
arguments=("${arguments[@]/#embed-bitcode=no/embed-bitcode=yes}")
# Cargo.toml gives a lower level to the crates that no request of a client runs through. The profile has nothing for them, and
# would still make their compilation take two thirds longer.
if [[ " $* " != *" opt-level=3 "* ]]; then
  for place in "${!arguments[@]}"; do
    [[ ${arguments[place]} != -Cprofile-* ]] || unset "arguments[place]"
  done
fi
if [ "${CARGO_BIN_NAME:-}" = zk-server ]; then
  arguments=("${arguments[@]/#lto=off/lto=thin}")
fi
exec ${PROFILE_NEXT_WRAPPER:+"$PROFILE_NEXT_WRAPPER"} "${arguments[@]}"
