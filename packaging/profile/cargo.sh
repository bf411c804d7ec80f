#!/usr/bin/env bash
# Runs cargo with profile-guided optimisation: `cargo.sh build --release`. `make profile` records the profile.
# With PROFILE_GENERATE=DIR, the programs instead write their counts into DIR when they end.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)

# As in cargo, the encoded variable wins.
if [ -n "${CARGO_ENCODED_RUSTFLAGS:-}" ]; then
  IFS=$'\x1f' read -ra flags <<<"$CARGO_ENCODED_RUSTFLAGS"
else
  read -ra flags <<<"${RUSTFLAGS:-}"
fi
if [ -n "${PROFILE_GENERATE:-}" ]; then
  flags+=("-Cprofile-generate=$PROFILE_GENERATE")
else
  # The compiler optimises a function that has changed since the recording as if there were no profile.
  flags+=("-Cprofile-use=$here/zk-server.profdata" -Cllvm-args=-no-pgo-warn-mismatch)
fi
# The programs print it with their version. A copy of the sources without git can set the variable.
if [ -e "$here/../../.git" ]; then
  ZKE_COMMIT=$(git -C "$here" describe --always --dirty --abbrev=40 --exclude='*')
  export ZKE_COMMIT
fi
export PROFILE_NEXT_WRAPPER=${RUSTC_WRAPPER:-}
IFS=$'\x1f'
CARGO_ENCODED_RUSTFLAGS="${flags[*]}" RUSTC_WRAPPER=$here/rustc.sh exec "${CARGO:-cargo}" "$@"
