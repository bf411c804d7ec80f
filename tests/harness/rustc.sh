#!/usr/bin/env bash
# RUSTC_WRAPPER of run_tests.py: compiles test programs without optimisation. They still link the optimised libraries.
# Cargo gives a package and its tests one profile, and optimising these tests takes several times longer than running them.
# The tests of zk-backup contain its model, which needs the optimisation.
# It is bash, because dash drops variables such as CARGO_BIN_EXE_zk-server.
case "$CARGO_PKG_NAME $* " in
zk-backup\ *) ;;
*" opt-level="*" --test "*) set -- "$@" -Copt-level=0 -Cdebug-assertions=off -Ccodegen-units=16 ;;
esac
exec "$@"
