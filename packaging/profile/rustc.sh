#!/usr/bin/env bash
# Runs the compiler for cargo.sh. A profile finds a function by its symbol, which contains a hash of `-C metadata`.
# Cargo derives that value from versions, features, the target and the path of cargo-auditable. So one profile would fit only one build.
case ${CARGO_PKG_NAME:-} in
zk-*) metadata=$CARGO_PKG_NAME ;;
*) metadata=${CARGO_PKG_NAME:-}-${CARGO_PKG_VERSION:-} ;;
esac
exec ${PROFILE_NEXT_WRAPPER:+"$PROFILE_NEXT_WRAPPER"} "${@/#metadata=*/metadata=$metadata}"
