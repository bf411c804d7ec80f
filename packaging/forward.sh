#!/usr/bin/env bash
# Runs a command in a container. Local mode listens only on the loopback address, so this forwards its ports from the address of the container.
set -euo pipefail
read -r address _ < <(hostname -I)
for port in 2181 2182 2183 2280 2281 2282 2283; do
  # A client that comes before the members gets a closed connection, and tries again.
  socat "TCP4-LISTEN:$port,bind=$address,fork,reuseaddr,nodelay" "TCP4:127.0.0.1:$port,nodelay" 2>/dev/null &
done
exec "$@"
