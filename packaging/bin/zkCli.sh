#!/usr/bin/env bash
# Runs zk-cli with the flags of java.env and zookeeper-env.sh. Like the Java client, it prints its prompts into a pipe too.

# shellcheck source=zkEnv.sh
. "$(dirname "$(readlink -f "$0")")/zkEnv.sh"

exec "$ZOOBINDIR/zk-cli" --prompts "$@"
