#!/usr/bin/env bash
# Prints, repairs or cuts a transaction log. It never changes the log itself, and asks no questions.

# shellcheck source=zkEnv.sh
. "$(dirname "$(readlink -f "$0")")/zkEnv.sh"

usage="Usage: $0 [--dump | --recover | --chop --zxid ZXID] LOG"
options=$(getopt -n "$0" -o dryvcz: -l dump,recover,yes,verbose,chop,zxid: -- "$@") || fail "$usage"
eval "set -- $options"
mode=dump zxid=''
while [[ $1 != -- ]]; do
  case $1 in
  -r | --recover) mode=recover ;;
  -c | --chop) mode=chop ;;
  -z | --zxid) zxid=$2 && shift ;;
  esac
  shift
done
[[ $# == 2 ]] || fail "$usage"
[[ $mode == chop ]] || exec "$ZK_SERVER" "$mode" "$@"
chopped=$2.chopped$(printf %d "$zxid")
[[ ! -e $chopped ]] || fail "$chopped exists already"
"$ZK_SERVER" recover --last "$zxid" "$@" && mv -v -- "$2.fixed" "$chopped"
