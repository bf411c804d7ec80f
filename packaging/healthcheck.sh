#!/usr/bin/env bash
# The probe that Bitnami's chart calls. It asks `ruok`, because a liveness probe must pass without a quorum.

# shellcheck source=bin/zkEnv.sh
. zkEnv.sh

limited=(timeout "${ZOO_HC_TIMEOUT:-5}")
port=$(setting clientPort)
secure=$(setting secureClientPort)
if [[ -n $port || -z $secure ]]; then
  answer=$(echo ruok | "${limited[@]}" nc localhost "${port:-${ZOO_PORT_NUMBER:-2181}}")
else
  # The probe shows the certificate of the server, if OpenSSL can read it: from PKCS12 or PEM.
  store=$(setting ssl.keyStore.location)
  identity=$(setting ssl.keyStore.password | openssl pkcs12 -in "$store" -nodes -passin stdin 2>/dev/null || grep -sI '' "$store")
  answer=$(echo ruok | "${limited[@]}" openssl s_client -quiet -connect "localhost:$secure" \
    ${identity:+-cert /proc/self/fd/3 -key /proc/self/fd/4} 3<<<"$identity" 4<<<"$identity" 2>/dev/null)
fi
[[ $answer == imok ]] || fail "the server does not answer ruok with imok: ${answer:-no answer}"
