#!/bin/bash
# The entrypoint of the server's image. It turns the variables and volumes of three images into zoo.cfg and myid: the official image `zookeeper`,
# Bitnami's and Confluent's. It also takes the arguments and paths of zk-server. The start scripts of the other images are links to this file.
#
# Values of variables never reach arithmetic or a file that a shell reads.
set -ef

OWN_CONFIG=/etc/zookeeper/zoo.cfg
OWN_DATA=/var/lib/zookeeper
BITNAMI_DATA=/bitnami/zookeeper/data
CONFLUENT_DATA=/var/lib/zookeeper/data
CONFLUENT_LOG=/var/lib/zookeeper/log
# This file tells that a server with the variables of another image has used /data.
OTHER_MARK=/data/.other-image
LOGIN_KEY=java.security.auth.login.config
SASL_PROVIDER=org.apache.zookeeper.server.auth.SASLAuthenticationProvider
LOGIN_FLAGS="-Dzookeeper.authProvider.sasl=$SASL_PROVIDER -Dzookeeper.sessionRequireClientSASLAuth=true"
MEMBER='[^[:space:]=]+:[0-9]+:[0-9]+(:observer|:participant)?'
PROTECTIVE_NAME='_(AUTH|TLS|SSL|SASL|SECURE|JAAS|KERBEROS)(_|$)'
PROTECTIVE_KEY='(ssl\.|sslQuorum|secureClientPort|quorum\.auth\.|enforce\.auth\.|sessionRequireClientSASLAuth|authProvider\.|client\.forceTls)'
CLIENT_TLS=(secureClientPort client.portUnification client.forceTls)

# Rows of variable, key and default. The image sets these variables, so a default counts as not set.
OFFICIAL=(
  ZOO_TICK_TIME:tickTime:2000 ZOO_INIT_LIMIT:initLimit:5 ZOO_SYNC_LIMIT:syncLimit:2
  ZOO_AUTOPURGE_SNAPRETAINCOUNT:autopurge.snapRetainCount:3 ZOO_AUTOPURGE_PURGEINTERVAL:autopurge.purgeInterval:0
  ZOO_MAX_CLIENT_CNXNS:maxClientCnxns:60 ZOO_STANDALONE_ENABLED:standaloneEnabled:true ZOO_ADMINSERVER_ENABLED:admin.enableServer:true
)
# Rows of variable and key. A variable without a key has its own code.
BITNAMI=(
  ZOO_PORT_NUMBER:clientPort ZOO_PEER_TYPE:peerType ZOO_MAX_CNXNS:maxCnxns ZOO_MAX_SESSION_TIMEOUT:maxSessionTimeout
  ZOO_PRE_ALLOC_SIZE:preAllocSize ZOO_SNAPCOUNT:snapCount ZOO_FIPS_MODE:fips-mode
  ZOO_AUTOPURGE_INTERVAL:autopurge.purgeInterval ZOO_AUTOPURGE_RETAIN_COUNT:autopurge.snapRetainCount
  ZOO_RECONFIG_ENABLED:reconfigEnabled ZOO_LISTEN_ALLIPS_ENABLED:quorumListenOnAllIPs
  ZOO_ENABLE_ADMIN_SERVER:admin.enableServer ZOO_ADMIN_SERVER_ADDRESS:admin.serverAddress ZOO_ADMIN_SERVER_PORT_NUMBER:admin.serverPort
  ZOO_SERVER_ID: ZOO_ENABLE_PROMETHEUS_METRICS: ZOO_PROMETHEUS_METRICS_PORT_NUMBER:
  ZOO_ENABLE_{,QUORUM_}AUTH: ZOO_{CLIENT,QUORUM_LEARNER}_{USER,PASSWORD}: ZOO_{,QUORUM_}SERVER_{USERS,PASSWORDS}:
  ZOO_TLS_PORT_NUMBER: ZOO_TLS_{CLIENT,QUORUM}_{ENABLE,{KEY,TRUST}STORE_{FILE,TYPE,PASSWORD}}: ZOO_TLS_{,QUORUM_}CLIENT_AUTH:
)
CONFLUENT=(
  SERVER_ID: SERVERS: GROUPS: WEIGHTS: SASL_ENABLED:
  CLIENT_PORT:clientPort CLIENT_PORT_ADDRESS:clientPortAddress SECURE_CLIENT_PORT:secureClientPort CLIENT_PORT_UNIFICATION:client.portUnification
  TICK_TIME:tickTime INIT_LIMIT:initLimit SYNC_LIMIT:syncLimit CNX_TIMEOUT:cnxTimeout ELECTION_ALG:electionAlg LEADER_SERVES:leaderServes
  QUORUM_LISTEN_ON_ALL_IPS:quorumListenOnAllIPs TCP_KEEP_ALIVE:tcpKeepAlive SYNC_ENABLED:syncEnabled
  GLOBAL_OUTSTANDING_LIMIT:globalOutstandingLimit MAX_CLIENT_CNXNS:maxClientCnxns JUTE_MAX_BUFFER:jute.maxbuffer
  MIN_SESSION_TIMEOUT:minSessionTimeout MAX_SESSION_TIMEOUT:maxSessionTimeout
  PRE_ALLOC_SIZE:preAllocSize SNAP_COUNT:snapCount FORCE_SYNC:forceSync FSYNC_WARNING_THRESHOLDMS:fsync.warningthresholdms
  AUTOPURGE_SNAP_RETAIN_COUNT:autopurge.snapRetainCount AUTOPURGE_PURGE_INTERVAL:autopurge.purgeInterval
  SKIP_ACL:skipACL
  X509_AUTHENTICATION_PROVIDER_SUPER_USER:X509AuthenticationProvider.superUser SSL_AUTH_PROVIDER:ssl.authProvider SSL_QUORUM:sslQuorum
  ADMIN_ENABLE_SERVER:admin.enableServer ADMIN_SERVER_ADDRESS:admin.serverAddress ADMIN_SERVER_PORT:admin.serverPort
  ADMIN_IDLE_TIMEOUT:admin.idleTimeout ADMIN_COMMAND_URL:admin.commandURL
)
# OCPS is Confluent's spelling.
for row in CLIENT_AUTH:clientAuth ENABLED_PROTOCOLS:enabledProtocols CIPHER_SUITES:ciphersuites HOSTNAME_VERIFICATION:hostnameVerification \
  KEYSTORE_{LOCATION:keyStore.location,PASSWORD:keyStore.password,TYPE:keyStore.type} \
  TRUSTSTORE_{LOCATION:trustStore.location,PASSWORD:trustStore.password,TYPE:trustStore.type} \
  CRL:crl {OCPS,OCSP}:ocsp CONTEXT_SUPPLIER_CLASS:context.supplier.class HANDSHAKE_DETECTION_TIMEOUT_MILLIS:handshakeDetectionTimeoutMillis; do
  CONFLUENT+=("SSL_${row/:/:ssl.}" "SSL_QUORUM_${row/:/:ssl.quorum.}")
done
CONFLUENT=("${CONFLUENT[@]/#/ZOOKEEPER_}")
for name in "${!ZOOKEEPER_AUTH_PROVIDER_@}"; do row=${name##*_PROVIDER_}; CONFLUENT+=("$name:authProvider.${row,,}"); done
# Confluent's start script takes flags from these.
FLAGS=(KAFKA_{HEAP,JVM_PERFORMANCE,JMX,LOG4J}_OPTS KAFKA_OPTS EXTRA_ARGS)

config=$ZOO_CONF_DIR/zoo.cfg
checksum=$ZOO_CONF_DIR/.zoo.cfg.sha256
declare -A settings=()

say() { printf 'entrypoint: %s\n' "${*//[[:cntrl:]]/?}" >&2; }
fail() { say "$@"; exit 1; }

is_off() { [[ ${1,,} =~ ^(|no|false|0|off|none)$ ]]; }

# True if the variable $1 is a switch that is on.
is_on() {
  [[ ${!1,,} =~ ^(yes|true|1)$ ]] || { is_off "${!1}" && return 1; } || fail "$1 must be yes or no"
}

# Prints the value of a key as the server will read it, with the flags of java.env.
setting() (
  # shellcheck source=/dev/null
  [[ $config == "$OWN_CONFIG" ]] || . zkEnv.sh --config "$ZOO_CONF_DIR" >&2 || true
  zk-server setting "$1" "$config"
)

any_on() { [[ $# != 0 ]] && { ! is_off "$(setting "$1")" || any_on "${@:2}"; }; }

check_writable() {
  mkdir -p "$1" 2>/dev/null && [[ -w $1 ]] && return
  local owner
  owner=$(stat -c %u "$1" 2>/dev/null) || owner=0
  [[ $owner == 0 || $owner == "$EUID" ]] || fail "user $EUID cannot write to $1: start the container as its owner, user $owner, or as root"
  fail "user $EUID cannot write to $1: mount a volume that belongs to this user there, or start the container as root"
}

# Writes the lines after $2 to the file $1, with the umask $2.
write_file() {
  (umask "$2" && printf '%s\n' "${@:3}" >"$1.new")
  mv "$1.new" "$1"
  [[ $EUID != 0 ]] || chown zookeeper "$1" 2>/dev/null || true
}

# The checksum tells a later run that the user has neither provided nor changed the file.
write_config() {
  check_writable "$ZOO_CONF_DIR"
  write_file "$config" "$@"
  write_file "$checksum" 077 "$(sha256sum <"$config")"
}

has_users_config() { [[ -f $config && (! -r $checksum || $(<"$checksum") != "$(sha256sum <"$config")") ]]; }

### Which image the container was written for

# In Bitnami's image, NAME_FILE names a file with the value of NAME.
read_variable_files() {
  local name file
  for name in "${BITNAMI[@]%:*}" ZOO_{SERVERS,DATA_LOG_DIR,TICK_TIME,INIT_LIMIT,SYNC_LIMIT,MAX_CLIENT_CNXNS,4LW_COMMANDS_WHITELIST,LOG_LEVEL} \
    JVMFLAGS ALLOW_EMPTY_PASSWORD; do
    file=${name}_FILE
    [[ -n ${!file} ]] || continue
    [[ -f ${!file} && -r ${!file} ]] || fail "$file: user $EUID cannot read the file ${!file}"
    printf -v "$name" %s "$(<"${!file}")"
    unset "$file"
  done
}

# Sets `given` to the variables that are meant for Bitnami's or Confluent's image.
find_variables() {
  local name
  given=()
  for name in "${!ZOO_@}" "${!ZOOKEEPER_@}"; do
    # Kubernetes sets variables for each Service, such as ZOOKEEPER_CLIENT_PORT for `zookeeper-client`.
    [[ -n ${!name} && ! ${!name} =~ ^(tcp|udp|sctp):// && ! $name =~ _SERVICE_(HOST|PORT)|_PORT_[0-9]+_ ]] || continue
    case $name in
    ZOO_CFG_EXTRA | ZOOKEEPER_LOG4J_ROOT_LOGLEVEL) ;;
    ZOOKEEPER_* | ZOO_CFG_* | ZOO_TLS_* | ZOO_ENABLE_* | ZOO_HEAP_SIZE) given+=("$name") ;;
    *) [[ $(image_of "$name") != bitnami ]] || given+=("$name") ;;
    esac
  done
}

is_given() { [[ " ${given[*]} " == *" $1 "* ]]; }

# Prints the image that knows the variable $1, if one does.
image_of() {
  if [[ $1 == ZOO_CFG_* || " ${BITNAMI[*]}" == *" $1:"* ]]; then echo bitnami
  elif [[ " ${CONFLUENT[*]}" == *" $1:"* ]]; then echo confluent
  fi
}

has_data() { [[ -n $(ls -A "$1/version-2" 2>/dev/null) ]] || is_unreadable "$1"; }
is_unreadable() { [[ (-d $1/version-2 && ! -r $1/version-2) || (-d $1 && ! -x $1) ]]; }
has_files() { [[ -n $(find "$1/version-2/" -name "$2.*" "${@:3}" 2>/dev/null) ]]; }
is_mount() { grep -qs "^\([^ ]* \)\{4\}$1 " /proc/self/mountinfo; }
is_on_volume() { [[ -n $1 ]] && { is_mount "$1" || is_on_volume "${1%/*}"; }; }
# Applications use ZOOKEEPER_SERVERS for HOST:PORT, and may share a file of variables with the server.
lists_members() { [[ -n $ZOO_SERVERS ]] || { is_given ZOOKEEPER_SERVERS && [[ $ZOOKEEPER_SERVERS =~ $MEMBER && $ZOOKEEPER_SERVERS != server.*=* ]]; }; }

# Many deployment files keep variables of an image that they used earlier. So members, start script, id and data decide before the other variables.
# `sign` is what decided for the official image.
choose_image() {
  local name images=''
  for name in "${given[@]}"; do images+=$(image_of "$name"); done
  sign=${ZOO_MY_ID:+ZOO_MY_ID}
  [[ -n $sign || -e $OTHER_MARK ]] || ! { has_data /data || [[ -f /data/myid ]]; } || sign="the content of /data"
  if [[ $0 == */run || $0 == */run.sh ]] || { lists_members && ! has_users_config; }; then sign=''; fi
  [[ $ZOO_SERVERS != *=* ]] || sign=ZOO_SERVERS
  if [[ -n $sign ]]; then image=official
  elif [[ -n $ZOO_SERVERS ]]; then image=bitnami
  elif is_given ZOOKEEPER_SERVERS || [[ $0 == */confluent/* ]]; then image=confluent
  elif is_given ZOO_SERVER_ID || [[ $0 == */run.sh ]]; then image=bitnami
  elif is_given ZOOKEEPER_SERVER_ID; then image=confluent
  elif [[ $ZOO_STANDALONE_ENABLED == false ]]; then image=official sign=ZOO_STANDALONE_ENABLED
  elif [[ $images == *bitnami* ]] || has_data $BITNAMI_DATA || is_on_volume $BITNAMI_DATA; then image=bitnami
  elif [[ $images == *confluent* ]] || has_data $CONFLUENT_DATA || is_mount $CONFLUENT_DATA; then image=confluent
  else image=official
  fi
}

is_configured() { [[ -f $config || -n $ZOO_SERVERS$ZOO_MY_ID$ZOO_CFG_EXTRA$ZOO_4LW_COMMANDS_WHITELIST || $image != official ]]; }

# True if the user has replaced OWN_CONFIG, or has only provided OWN_DATA.
uses_own_paths() {
  [[ ! -f $OWN_CONFIG ]] || cmp -s "$OWN_CONFIG" /usr/share/doc/zkensemble/standalone.cfg || return 0
  ! is_configured && [[ $ZOO_DATA_DIR == /data ]] && { [[ -e $OWN_DATA/version-2 ]] || is_mount $OWN_DATA; }
}

### Data

# Existing data decides, then a volume. Otherwise ZOO_DATA_DIR stays, which is always a volume.
choose_data() {
  [[ $ZOO_DATA_DIR == /data ]] || return 0
  local place found=() places=(/data "$BITNAMI_DATA" "$CONFLUENT_DATA")
  [[ $image == official ]] || places+=("$OWN_DATA")
  for place in "${places[@]}"; do ! has_data "$place" || found+=("$place"); done
  [[ -z ${found[1]} || $image$found == official/data ]] || fail "both $found and ${found[1]} have data: remove the volume that is out of date"
  for place in $BITNAMI_DATA $CONFLUENT_DATA; do [[ $image == official ]] || ! is_on_volume "$place" || found+=("$place"); done
  ZOO_DATA_DIR=${found:-/data}
  if [[ $ZOO_DATA_DIR == /data ]]; then : "${ZOO_DATA_LOG_DIR:=/data}"
  elif [[ ${ZOO_DATA_LOG_DIR:-/datalog} == /datalog ]]; then choose_log
  fi
}

# Stops with the text $1 and the remedy $2. With old data and its epoch, a member of an ensemble could win the election, so it gets another remedy.
fail_with_remedy() {
  [[ "$ZOO_SERVERS $ZOOKEEPER_SERVERS $ZOO_CFG_EXTRA" =~ (:[0-9]+:[0-9]+.*){2} ]] || fail "$1 $2"
  fail "$1 start the other members first, wait until they have a leader, and then move each version-2 of this member away: it copies their data"
}

choose_log() {
  local place found=() places=("$ZOO_DATA_DIR" /datalog) inner=$CONFLUENT_DATA/log
  [[ $ZOO_DATA_DIR != "$CONFLUENT_DATA" ]] || places+=("$inner" "$CONFLUENT_LOG")
  for place in "${places[@]}"; do ! { has_files "$place" log || is_unreadable "$place"; } || found+=("$place"); done
  [[ -z ${found[1]} ]] || fail_with_remedy "both $found and ${found[1]} have transaction logs. To go on," \
    "move away the version-2 with the logs that you do not want, and the files in $ZOO_DATA_DIR/version-2 that were written with them"
  ZOO_DATA_LOG_DIR=${found:-$ZOO_DATA_DIR}
  [[ -z $found && $ZOO_DATA_DIR == "$CONFLUENT_DATA" ]] || return 0
  # Confluent's image gets an anonymous volume at CONFLUENT_LOG. In this image, the logs would end with the container.
  ZOO_DATA_LOG_DIR=$inner
  has_data $inner || ! { has_data $CONFLUENT_LOG || is_on_volume $CONFLUENT_LOG; } || ZOO_DATA_LOG_DIR=$CONFLUENT_LOG
  has_files $CONFLUENT_DATA snapshot && [[ ! -e $ZOO_DATA_LOG_DIR/version-2/logs-here ]] || return 0
  # A Java server that never got a write leaves an empty version-2 for the logs, and only snapshots of the start of an epoch.
  [[ ! -d $ZOO_DATA_LOG_DIR/version-2 ]] || has_files $CONFLUENT_DATA snapshot ! -name 'snapshot.0*' ! -name '*00000000' || return 0
  fail_with_remedy "$CONFLUENT_DATA has snapshots, and the volume with the writes after them is missing: mount it at $CONFLUENT_LOG (the old volume, not \
a new one). If it is lost, or the server never got a write," "set ZOO_DATA_LOG_DIR=$ZOO_DATA_LOG_DIR for one start, which takes only the newest snapshot"
}

# Stops if the server would start empty beside the data of another image. Names the volumes and writes that the server leaves out.
check_data() {
  local place data log
  data=$(setting dataDir 2>/dev/null) && log=$(setting dataLogDir 2>/dev/null) || return 0
  for place in $BITNAMI_DATA $CONFLUENT_DATA; do
    if has_data "$place"; then
      has_data "$data" || fail "$place has data, but dataDir is the empty $data: correct ZOO_DATA_DIR or $config, or remove the volume"
      [[ $data -ef $place ]] || say "the server uses the data in $data, and not that in $place"
    elif [[ $data == /data ]] && is_on_volume "$place"; then
      say "the server uses /data, and not the volume of $place: mount a volume that lasts at /data and at ${log:-/data}"
    fi
  done
  [[ ${log:=$data} -ef $CONFLUENT_LOG ]] || ! has_files $CONFLUENT_LOG log || say "the server uses the logs in $log, and not those in $CONFLUENT_LOG"
  [[ -e $data/version-2/logs-elsewhere ]] || has_files "$log" log || ! has_files "$data" snapshot ||
    say "$data has snapshots, but $log has no transaction log: any writes after the newest snapshot are missing"
}

# Prints the variable with the id. For the official image, the id of another image only counts if there is neither ZOO_MY_ID nor myid.
id_variable() {
  local name=ZOO_MY_ID other
  for other in ZOOKEEPER_SERVER_ID ZOO_SERVER_ID; do
    [[ $image != official || (! -f $ZOO_DATA_DIR/myid && ${!other} =~ ^[0-9]+$) ]] || continue
    ! is_given $other || [[ -n ${!name} && $(image_of $other) != "$image" ]] || name=$other
  done
  echo $name
}

# The id of existing data stays.
write_id() {
  local name file=$ZOO_DATA_DIR/myid
  name=$(id_variable)
  if [[ $name != ZOO_MY_ID ]]; then
    [[ ${!name} =~ ^[0-9]+$ ]] || fail "$name must be the number of this member"
    if [[ -f $file && $(tr -d '[:space:]' <"$file") != "${!name}" ]]; then
      if ! has_data "$ZOO_DATA_DIR"; then write_file "$file" 022 "${!name}"
      elif lists_members; then fail "$name is ${!name}, but $file has another id: correct the variable, or mount the volume of this member"
      fi
    fi
  elif [[ -z $ZOO_MY_ID && ! -f $file && $image == confluent ]] && is_given ZOOKEEPER_SERVERS; then
    fail "ZOOKEEPER_SERVERS needs ZOOKEEPER_SERVER_ID"
  fi
  [[ -f $file ]] || { check_writable "$ZOO_DATA_DIR"; write_file "$file" 022 "${!name:-1}"; }
}

### zoo.cfg

configure_official() {
  local row name key lines=()
  if ! is_configured; then
    # Probes and hooks that were written for OWN_CONFIG must work with a container that has no configuration.
    ZOO_4LW_COMMANDS_WHITELIST=$(zk-server setting 4lw.commands.whitelist "$OWN_CONFIG")
    ln -sf "$ZOO_DATA_DIR/zk-server.sock" "$OWN_DATA/" 2>/dev/null || true
  fi
  for row in "${OFFICIAL[@]}"; do
    name=${row%%:*} key=${row#*:}
    lines+=("${key%:*}=${!name}")
  done
  # shellcheck disable=SC2086 # each word of the two lists is a line
  write_config 022 "dataDir=$ZOO_DATA_DIR" "dataLogDir=$ZOO_DATA_LOG_DIR" "${lines[@]}" ${ZOO_SERVERS:-server.1=localhost:2888:3888;2181} \
    ${ZOO_4LW_COMMANDS_WHITELIST:+"4lw.commands.whitelist=$ZOO_4LW_COMMANDS_WHITELIST"} $ZOO_CFG_EXTRA
}

# Sets `line` to the text $2 of the variable $1, without the line end that a Secret or a YAML block often has.
one_line() {
  line=${2%"${2##*[![:space:]]}"}
  [[ $line != *[[:cntrl:]]* ]] || fail "$1 has a line break or another control character"
}

# Gives the key $2 the value of the variable $1, or the text $3 of that variable. A message of the server would only name the key.
follow() {
  local name=$1 key=$2 line
  one_line "$name" "${3-${!name}}"
  [[ -n $line ]] || return 0
  case $key in
  reconfigEnabled | quorumListenOnAllIPs | admin.enableServer | fips-mode | sslQuorum | client.portUnification | ssl.*Verification | ssl.*crl | ssl.*ocsp)
    case ${line,,} in yes | true | 1) line=true ;; no | false | 0) line=false ;; *) fail "$name must be true or false" ;; esac ;;
  *Port) [[ $line =~ ^-?[0-9]+$ ]] || fail "$name must be the number of a port" ;;
  ssl.*clientAuth) [[ ${line,,} =~ ^(none|want|need)$ ]] || fail "$name must be none, want or need" ;;
  ssl.*Store.type) [[ ${line^^} =~ ^(PEM|PKCS12|JKS)$ ]] || fail "$name must be PEM, PKCS12 or JKS" ;;
  ssl.*Store.location) [[ -f $line && -r $line ]] || fail "$name: user $EUID cannot read the file $line" ;;
  ssl.*supplier.class | ssl.authProvider) [[ $line == x509 ]] || fail "$name needs a Java class, which this server cannot load" ;;
  esac
  settings[$key]=$line
}

follow_rows() {
  local row
  for row; do [[ $row == *: ]] || ! is_given "${row%:*}" || follow "${row%:*}" "${row#*:}"; done
}

follow_official() {
  local row name key
  for row in "${OFFICIAL[@]}" ZOO_4LW_COMMANDS_WHITELIST:4lw.commands.whitelist: ZOO_DATA_DIR:dataDir: ZOO_DATA_LOG_DIR:dataLogDir:; do
    name=${row%%:*} key=${row#*:}
    [[ ${!name} == "${row##*:}" ]] || follow "$name" "${key%:*}"
  done
}

# Stops unless the variables after the switch $1 are set.
needs() {
  local name
  for name in "${@:2}"; do [[ -n ${!name} ]] || fail "$1 needs $name"; done
}

# True unless a variable sets standaloneEnabled=false. Of several, the one that is written last counts.
may_run_standalone() {
  local word value=${ZOO_CFG_standaloneEnabled:-${settings[standaloneEnabled]}}
  for word in $ZOO_CFG_EXTRA; do [[ $word != standaloneEnabled=* ]] || value=${word#*=}; done
  [[ ${value,,} != false ]]
}

bitnami_members() {
  local entry id=0 entries
  read -rd '' -a entries <<<"${ZOO_SERVERS//[;,]/ }" || true
  for entry in "${entries[@]}"; do
    id=$((id + 1))
    [[ $entry =~ ^($MEMBER)(::([0-9]+))?$ ]] || fail "ZOO_SERVERS: entry $id is neither HOST:PORT:PORT[:observer][::ID] nor server.ID=HOST:PORT:PORT"
    local key=server.${BASH_REMATCH[4]:-$id} address=${BASH_REMATCH[1]}
    [[ -z ${settings[$key]} ]] || fail "ZOO_SERVERS has two entries for $key"
    # As in Bitnami's image, a single member runs standalone. If it must not, it needs its line.
    if [[ -n ${entries[1]} ]] || ! may_run_standalone; then follow ZOO_SERVERS "$key" "$address;${settings[clientPort]}"; fi
  done
}

# $1 is CLIENT or QUORUM, $2 the prefix of the keys, and $3 the variable for clientAuth.
bitnami_tls() {
  local store prefix=ZOO_TLS_$1
  needs "${prefix}_ENABLE" "${prefix}_KEYSTORE_FILE"
  [[ $1 == CLIENT && ${!3} == none ]] || needs "${prefix}_ENABLE" "${prefix}_TRUSTSTORE_FILE"
  follow "$3" "$2.clientAuth"
  for store in keyStore trustStore; do
    follow_rows "${prefix}_${store^^}_"{FILE:"$2.$store".location,TYPE:"$2.$store".type,PASSWORD:"$2.$store".password}
  done
}

# Adds the option $2 with the text $3 of the variable $1 to `jaas`.
jaas_option() {
  local line
  one_line "$1" "$3"
  [[ $line != *\$\{*\}* ]] || fail "$1 has \${...}, which a JAAS file reads as the name of a property: choose another value"
  line=${line//\\/\\\\}
  jaas+=("  $2=\"${line//\"/\\\"}\"")
}

# Adds the section $2 with the users and passwords of the variables that begin with $3, and the section $4 with the login of those that begin with $5.
jaas_sections() {
  local module=org.apache.zookeeper.server.auth.DigestLoginModule users passwords at
  local list=$3_USERS secrets=$3_PASSWORDS user=$5_USER password=$5_PASSWORD
  needs "$1" "$list" "$secrets"
  read -rd '' -a users <<<"${!list//[;,]/ }" || true
  read -rd '' -a passwords <<<"${!secrets//[;,]/ }" || true
  [[ ${#users[@]} == "${#passwords[@]}" ]] || fail "$list and $secrets need the same number of entries; a comma, a semicolon or a space ends an entry"
  jaas+=("$2 { $module required")
  for at in "${!users[@]}"; do
    [[ ${users[at]} != *[\"\\[:cntrl:]]* ]] || fail "$list has a name with a quote, a backslash or a control character"
    jaas_option "$secrets" "\"user_${users[at]}\"" "${passwords[at]}"
  done
  jaas+=("; };")
  [[ -n ${!user} ]] || return 0
  needs "$user" "$password"
  jaas+=("$4 { $module required")
  jaas_option "$user" username "${!user}"
  jaas_option "$password" password "${!password}"
  jaas+=("; };")
}

bitnami_logins() {
  local jaas=() file=$ZOO_CONF_DIR/zoo_jaas.conf header="// The entrypoint writes this file at each start."
  if is_on ZOO_ENABLE_AUTH; then
    jaas_sections ZOO_ENABLE_AUTH Server ZOO_SERVER Client ZOO_CLIENT
    settings+=([authProvider.1]=$SASL_PROVIDER [sessionRequireClientSASLAuth]=true)
  fi
  if is_on ZOO_ENABLE_QUORUM_AUTH; then
    needs ZOO_ENABLE_QUORUM_AUTH ZOO_QUORUM_LEARNER_USER
    jaas_sections ZOO_ENABLE_QUORUM_AUTH QuorumServer ZOO_QUORUM_SERVER QuorumLearner ZOO_QUORUM_LEARNER
    settings+=([quorum.auth.enableSasl]=true [quorum.auth.learnerRequireSasl]=true [quorum.auth.serverRequireSasl]=true)
  fi
  [[ -n ${jaas[*]} ]] || return 0
  [[ ! -e $file || $(head -n 1 "$file") == "$header" ]] || fail "ZOO_ENABLE_AUTH and ZOO_ENABLE_QUORUM_AUTH would replace $file: remove the file"
  check_writable "$ZOO_CONF_DIR"
  write_file "$file" 077 "$header" "${jaas[@]}"
  settings[$LOGIN_KEY]=$file
  # zkCli.sh logs in as ZOO_CLIENT_USER.
  # shellcheck disable=SC2016
  [[ -e $ZOO_CONF_DIR/java.env ]] ||
    write_file "$ZOO_CONF_DIR/java.env" 022 'CLIENT_JVMFLAGS="-D'$LOGIN_KEY'=$ZOOCFGDIR/zoo_jaas.conf $CLIENT_JVMFLAGS"'
}

bitnami_settings() {
  local name key
  settings=([clientPort]=2181 [tickTime]=2000 [initLimit]=10 [syncLimit]=5 [maxSessionTimeout]=40000 [electionPortBindRetry]=0
    [4lw.commands.whitelist]="srvr, mntr" [admin.enableServer]=true [admin.serverAddress]=127.0.0.1)
  follow_official
  follow_rows "${BITNAMI[@]}"
  bitnami_members
  bitnami_logins
  if is_on ZOO_ENABLE_PROMETHEUS_METRICS; then
    settings[metricsProvider.className]=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider
    follow ZOO_PROMETHEUS_METRICS_PORT_NUMBER metricsProvider.httpPort
  fi
  if is_on ZOO_TLS_CLIENT_ENABLE; then
    bitnami_tls CLIENT ssl ZOO_TLS_CLIENT_AUTH
    follow ZOO_TLS_PORT_NUMBER secureClientPort "${ZOO_TLS_PORT_NUMBER:-3181}"
    [[ -n $ZOO_PORT_NUMBER || " ${!settings[*]}" == *" server."* ]] || unset 'settings[clientPort]'
    [[ -z ${settings[clientPort]} ]] || say "port ${settings[clientPort]} takes clients without TLS, beside the port of ZOO_TLS_CLIENT_ENABLE"
  fi
  if is_on ZOO_TLS_QUORUM_ENABLE; then
    bitnami_tls QUORUM ssl.quorum ZOO_TLS_QUORUM_CLIENT_AUTH
    settings[sslQuorum]=true
  fi
  for name in "${given[@]}"; do key=${name#ZOO_CFG_}; [[ $name != ZOO_CFG_?* ]] || follow "$name" "${key//_/.}"; done
}

confluent_settings() {
  local family name entries entry id
  is_given ZOOKEEPER_SECURE_CLIENT_PORT || settings[clientPort]=2181
  ! is_given ZOOKEEPER_SERVERS || settings+=([initLimit]=10 [syncLimit]=5)
  follow_official
  follow_rows "${CONFLUENT[@]}"
  for family in server group weight; do
    name=ZOOKEEPER_${family^^}S id=0
    is_given "$name" || continue
    IFS=';' read -rd '' -a entries <<<"${!name}" || true
    for entry in "${entries[@]}"; do
      id=$((id + 1)) entry=${entry#"${entry%%[![:space:]]*}"}
      [[ $family != server || $entry =~ ^($MEMBER)?[[:space:]]*$ ]] || fail "$name: entry $id is not HOST:PORT:PORT[:observer]; a semicolon ends an entry"
      follow "$name" "$family.$id" "$entry"
    done
  done
}

configure_other() {
  local key word lines=()
  "${image}_settings"
  for key in $(printf '%s\n' "${!settings[@]}" | sort); do lines+=("$key=${settings[$key]//\\/\\\\}"); done
  for word in $ZOO_CFG_EXTRA; do lines+=("$word"); done
  write_config 077 "${lines[@]}"
}

### What the configuration must not leave out

take_flags() {
  local name flags='' level=${ZOO_LOG_LEVEL:-$ZOOKEEPER_LOG4J_ROOT_LOGLEVEL}
  for name in "${FLAGS[@]}"; do
    [[ -z ${!name} ]] || say "$name counts as JVMFLAGS: only its -D flags have an effect"
    flags+=${!name:+"${!name} "}
  done
  # If a command of the user calls a start script, this runs twice.
  export SERVER_JVMFLAGS=$flags${SERVER_JVMFLAGS#"$ENTRYPOINT_FLAGS"} ENTRYPOINT_FLAGS=$flags JVMFLAGS
  # The warnings name each setting without effect, so no level hides them.
  case ${level,,} in
  debug | trace) export RUST_LOG=${RUST_LOG:-${level,,}} ;;
  warn | error | fatal | off) export RUST_LOG=${RUST_LOG:-warn} ;;
  esac
  [[ -z $KAFKA_JMX_PORT$JMX_PORT ]] || say "KAFKA_JMX_PORT and JMX_PORT have no effect: there is no JVM; docs/reference/metrics.md names the replacements"
  [[ $image == official ]] && flags=$KAFKA_OPTS || flags="$JAVA_TOOL_OPTIONS $JDK_JAVA_OPTIONS $_JAVA_OPTIONS $SERVER_JVMFLAGS $JVMFLAGS"
  [[ ! $flags =~ -Djava\.security\.krb5\.conf=([^[:space:]]+) ]] || export KRB5_CONFIG=${KRB5_CONFIG:-${BASH_REMATCH[1]}}
}

# Checks the flag $2 of the variable $1.
check_flag() {
  local key=${2%%=*} value=${2#*=}
  ! is_off "$value" || return 0
  if [[ $key =~ ^-D(zookeeper\.)?($LOGIN_KEY|ssl\..*Store\.location)$ && $value == /* && ! -r $value ]]; then
    local name=${BASH_REMATCH[2]} switches=("${CLIENT_TLS[@]}")
    case $name in "$LOGIN_KEY") switches=("$name") ;; ssl.quorum.*) switches=(sslQuorum) ;; esac
    [[ $(setting "$name") != "$value" ]] || ! any_on "${switches[@]}" || fail "$1: user $EUID cannot read the file $value: mount it, or remove $key"
  fi
  [[ ! $key =~ ^-D(zookeeper\.)?requireClientAuthScheme$ ]] || any_on sessionRequireClientSASLAuth enforce.auth.enabled ||
    say "$1: $key has no effect, also in Java: remove it, or require a login with $LOGIN_FLAGS"
}

# Stops unless one of the keys after $2 is on. The variable $1 asks for it, unless the user has turned the switch $2 off.
# If the variable has had its effect, its own image would protect no more, so that is only a warning.
require() {
  local remedy=$ignored report=fail
  { [[ -n $2 && -n ${!2} ]] && is_off "${!2}"; } || any_on "${@:3}" && return
  [[ $(image_of "$1") != "$followed" ]] || report=say
  [[ $report == fail || -z $2 || -n ${!2} ]] || remedy="; $2 is the switch"
  "$report" "$1 asks for protection, but $3 is not set in $config or a flag: set it, or remove the variable$remedy"
}

check_protection() {
  local name key word remedy="set JVMFLAGS=\"-D$LOGIN_KEY=FILE $LOGIN_FLAGS\""
  [[ $followed != bitnami ]] || remedy="set ZOO_ENABLE_AUTH=yes"
  for name in "${FLAGS[@]}" SERVER_JVMFLAGS JVMFLAGS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS; do
    for word in ${!name}; do check_flag "$name" "$word"; done
  done
  for name in ALLOW_ANONYMOUS_LOGIN ALLOW_EMPTY_PASSWORD; do
    [[ -z ${!name} ]] || ! is_off "${!name}" || any_on $LOGIN_KEY ||
      fail "$name=${!name} asks for a login, but there is none: $remedy, or allow all clients with $name=yes$ignored"
  done
  for name in "${given[@]}"; do
    ! is_off "${!name}" || continue
    [[ -n $(image_of "$name") ]] || { [[ $image == official || $name == ZOOKEEPER_* || ! $name =~ $PROTECTIVE_NAME ]] && continue; } ||
      fail "$name asks for protection, but this image does not know it: remove it, and set the key with JVMFLAGS=-Dzookeeper.KEY=VALUE"
    case $name in
    ZOO_ENABLE_AUTH | ZOO_SERVER_USERS | ZOO_SERVER_PASSWORDS) require "$name" ZOO_ENABLE_AUTH $LOGIN_KEY ;;
    ZOO_ENABLE_QUORUM_AUTH | ZOO_QUORUM_*) require "$name" ZOO_ENABLE_QUORUM_AUTH quorum.auth.enableSasl ;;
    ZOO_TLS_QUORUM_*) require "$name" ZOO_TLS_QUORUM_ENABLE sslQuorum ;;
    ZOO_TLS_*) require "$name" ZOO_TLS_CLIENT_ENABLE "${CLIENT_TLS[@]}" ;;
    ZOOKEEPER_AUTH_PROVIDER_SASL | ZOOKEEPER_SASL_ENABLED) require "$name" '' $LOGIN_KEY ;;
    ZOOKEEPER_SSL_QUORUM*) require "$name" ZOOKEEPER_SSL_QUORUM sslQuorum ;;
    ZOOKEEPER_SSL_* | ZOOKEEPER_SECURE_CLIENT_PORT) require "$name" '' "${CLIENT_TLS[@]}" ;;
    ZOO_CFG_requireClientAuthScheme) require "$name" '' sessionRequireClientSASLAuth enforce.auth.enabled ;;
    ZOO_CFG_*) key=${name#ZOO_CFG_} key=${key//_/.}; [[ ! $key =~ ^$PROTECTIVE_KEY ]] || require "$name" '' "$key" ;;
    esac
  done
}

# $1 is the image whose variables went into zoo.cfg. `ignored` ends a message: it tells why the other variables do not count.
check_configuration() {
  local name unused=() followed=$1 ignored=${sign:+"; $sign selects the official image, and not Bitnami's or Confluent's"}
  [[ -z $sign || $sign == ZOO_SERVERS ]] || ignored+=": for their variables, use the command /run.sh or /etc/confluent/docker/run"
  [[ -n $1 ]] || ignored="; the entrypoint does not change a configuration that you provide"
  for name in /etc/kafka/zookeeper.properties /etc/confluent/docker/zookeeper.properties.template; do
    [[ -e $name && ! $name -ef $config && -n $1 ]] || continue
    say "this image does not read $name: mount a complete configuration at $config instead"
    [[ $sign == ZOO_* ]] || exit 1
  done
  check_data
  check_protection
  for name in "${given[@]}"; do
    if [[ $name == *_SERVER_ID ]]; then [[ $name == "$(id_variable)" ]]; else [[ $(image_of "$name") == "${1:-none}" ]]; fi || unused+=("$name")
  done
  [[ -n $1 || -z $ZOO_SERVERS || $ZOO_SERVERS == *=* ]] || unused+=(ZOO_SERVERS)
  [[ -z ${unused[*]} ]] || say "these variables have no effect on $config: ${unused[*]}$ignored"
}

configure() {
  local folder followed=''
  if ! has_users_config; then
    followed=$image
    choose_data
    if [[ $image != official ]]; then configure_other; elif [[ ! -f $config ]]; then configure_official; fi
  fi
  check_configuration "$followed"
  [[ $image != official ]] || return 0
  ZOO_DATA_DIR=$(setting dataDir) ZOO_DATA_LOG_DIR=$(setting dataLogDir)
  [[ -n $ZOO_DATA_DIR ]] || fail "$config: dataDir is not set"
  for folder in "$ZOO_DATA_DIR" ${ZOO_DATA_LOG_DIR:+"$ZOO_DATA_LOG_DIR"}; do
    check_writable "$folder"
    [[ ! -d $folder/version-2 ]] || check_writable "$folder/version-2"
  done
  [[ ! $ZOO_DATA_DIR -ef /data || -e $OTHER_MARK ]] || write_file $OTHER_MARK 022 "$image"
  has_data "$ZOO_DATA_DIR" || say "$ZOO_DATA_DIR has no data yet, so this server starts empty"
}

case $0 in */run | */run.sh) set -- zkServer.sh start-foreground ;; esac
[[ ! $1 -ef $0 ]] || exec "$@"
[[ $# == 0 || $1 == */* ]] || type -P -- "$1" >/dev/null || exec zk-server "$@"
read_variable_files
find_variables
choose_image
take_flags
# A command of the user may complete the variables and call the start script of its image, so a refusal is not final and the id can still come.
if [[ $image != official && $* != *zkServer.sh* && $* != *"$config"* ]]; then
  ! lists_members || exec "$@"
  { configure; [[ $ZOO_DATA_DIR != /data ]] || write_id; } &
  wait $! || has_users_config || rm -f "$config"
  exec "$@"
fi
if [[ $* == "zkServer.sh start-foreground" ]] && uses_own_paths; then
  config=$OWN_CONFIG
  check_configuration ''
  exec zk-server start --config "$config"
fi
configure
write_id
if [[ $1 == zkServer.sh && $EUID == 0 ]]; then
  chown -R zookeeper "$ZOO_DATA_DIR" ${ZOO_DATA_LOG_DIR:+"$ZOO_DATA_LOG_DIR"} "$ZOO_LOG_DIR"
  exec setpriv --reuid zookeeper --regid zookeeper --clear-groups "$@"
fi
exec "$@"
