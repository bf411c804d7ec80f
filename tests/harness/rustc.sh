#!/usr/bin/env bash
# RUSTC_WRAPPER of run_tests.py. It is bash, because dash drops variables such as CARGO_BIN_EXE_zk-server.
#
# Clippy compiles the test programs and the examples. Together they contain all code, so the lints need no pass of their own.
#
# Test programs are not optimised, but they link the optimised libraries. Cargo gives a package and its tests one profile, and optimising
# these tests takes several times longer than running them. Only the long sweep of the model of backups is worth it.
case "$CARGO_PKG_NAME ${ZK_TEST_LEVEL:-} $* " in
"zk-backup full "*) ;;
*" opt-level="*" --test "* | *"/examples/"*) set -- "$@" -Copt-level=0 -Cdebug-assertions=off -Ccodegen-units=16 ;;
esac
# With huge pages, the compiler takes up to a tenth less time.
export MALLOC_CONF=thp:always,metadata_thp:always
case "$* " in
*" --test "* | *"/examples/"*) exec clippy-driver "$@" ;;
esac
exec "$@"
