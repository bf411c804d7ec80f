#!/usr/bin/env bash
# The Java ZooKeeper server, our oracle: its jars by Maven, and one server process per call.
#
#   java-server.sh jars                 fetch the jars into the cache, once
#   java-server.sh classpath            print the class path (server, client, Curator)
#   java-server.sh arguments            print what a JVM is told to be the server, up to its CFG, one argument a line
#   java-server.sh run CFG              serve CFG in the foreground: this process becomes the JVM, so its pid is the server's
#   java-server.sh start CFG PIDFILE    serve CFG in the background, log beside PIDFILE (PIDFILE.log)
#   java-server.sh stop PIDFILE [SIG]   stop by pid (TERM unless SIG says otherwise) and wait until it is gone
#
# ZKE_JVM_OPTS holds JVM options (default -Xmx512m). CFG is an upstream zoo.cfg, of a single server or of a member.
# ZKE_JAVA_RELEASE=previous selects PREVIOUS_ZOOKEEPER_VERSION of versions.env.
set -euo pipefail
. "$(dirname "$0")/common.sh"

POM=$HARNESS_DIR/java/pom.xml
if [ "${ZKE_JAVA_RELEASE:-}" = previous ]; then
  ZOOKEEPER_VERSION=$PREVIOUS_ZOOKEEPER_VERSION
  POM=$HARNESS_DIR/java/pom-previous.xml
  JAVA_DIR=$ZKE_CACHE/zookeeper-$ZOOKEEPER_VERSION
  JAVA_LIB=$JAVA_DIR/lib
fi

fetch_jars() {
  say "fetching the Java server $ZOOKEEPER_VERSION with Maven"
  mvn -q -B -f "$POM" \
    -Dzookeeper.version="$ZOOKEEPER_VERSION" -Dcurator.version="$CURATOR_VERSION" \
    dependency:copy-dependencies -DoutputDirectory="$1/lib" &&
    cp "$POM" "$1/lib/pom.xml"
}

# A copy of the POM marks what was fetched: another POM of the same version fetches anew.
jars() {
  cmp -s "$POM" "$JAVA_DIR/lib/pom.xml" || rm -rf "$JAVA_DIR"
  fill "$JAVA_DIR" fetch_jars || die "the jars of the Java server could not be fetched"
  [ -e "$CLASSES" ] && return 0
  local scratch
  scratch=$(mktemp -d "$JAVA_DIR.XXXXXX") # beside its place, so that it gets there at once
  archive_classes "$scratch" || say "the Java server will start without an archive of its classes: $(tail -n 1 "$scratch/log")"
  rm -rf "$scratch"
}

# The classes of a server as a JVM has them in memory: with them a start takes a third less of the processor's time. Another JVM
# than the one that wrote them does without, and says nothing.
CLASSES=$JAVA_DIR/server.jsa

# A quorum of one that has answered a client and an administrator has loaded most. The address is this server's alone.
archive_classes() {
  local scratch=$1 host=127.83.1.1 server tries=300
  mkdir "$scratch/data" && echo 1 >"$scratch/data/myid"
  cat >"$scratch/zoo.cfg" <<CFG
dataDir=$scratch/data
initLimit=10
syncLimit=5
standaloneEnabled=false
server.1=$host:42888:43888;$host:42181
admin.enableServer=true
admin.serverAddress=$host
admin.serverPort=48080
CFG
  mapfile -t server < <(arguments)
  java -XX:ArchiveClassesAtExit="$scratch/server.jsa" -Dzookeeper.4lw.commands.whitelist=srvr "${server[@]}" "$scratch/zoo.cfg" >"$scratch/log" 2>&1 &
  until asked "$host" 42181 srvr | grep -q Mode || [ $((tries -= 1)) = 0 ]; do sleep 0.2; done
  asked "$host" 48080 $'GET /commands/stats HTTP/1.0\r\n\r\n' >/dev/null
  kill $! && wait $! || true
  # Half an archive would end every JVM that is given it.
  java -Xshare:on -XX:SharedArchiveFile="$scratch/server.jsa" -XX:ErrorFile="$scratch/error" -cp "$JAVA_LIB/*" -version >>"$scratch/log" 2>&1 &&
    mv "$scratch/server.jsa" "$CLASSES"
}

asked() { (exec 3<>"/dev/tcp/$1/$2" && printf '%s' "$3" >&3 && timeout 10 cat <&3) 2>/dev/null; }

# Log settings first, so that ours win over any in a jar.
classpath() { printf '%s' "$HARNESS_DIR/java/conf:$JAVA_LIB/*"; }

# Classes in a directory would rule an archive out, so the log's settings are named here.
arguments() {
  [ ! -e "$CLASSES" ] || echo "-XX:SharedArchiveFile=$CLASSES"
  printf '%s\n' "-Dlogback.configurationFile=$HARNESS_DIR/java/conf/logback.xml" \
    -cp "$JAVA_LIB/*" org.apache.zookeeper.server.quorum.QuorumPeerMain
}

run() {
  local server
  mapfile -t server < <(arguments)
  # shellcheck disable=SC2086 # options are split on purpose
  exec java ${ZKE_JVM_OPTS:--Xmx512m} -Dzookeeper.4lw.commands.whitelist='*' "${server[@]}" "$1"
}

# setsid in a background job has no need to fork, and `run` becomes the JVM: $! is the server's own pid.
start() {
  setsid "$0" run "$1" >>"$2.log" 2>&1 </dev/null &
  echo $! >"$2"
}

stop() {
  local pid tries=600
  pid=$(cat "$1")
  kill "-${2:-TERM}" "$pid" 2>/dev/null || true
  while [ -d "/proc/$pid" ]; do
    tries=$((tries - 1))
    [ $tries -gt 0 ] || die "pid $pid did not stop within 30 s"
    sleep 0.05
  done
  rm -f "$1"
}

case "${1:-}" in
jars) jars ;;
classpath) classpath ;;
arguments) arguments ;;
run) run "$2" ;;
start) start "$2" "$3" ;;
stop) stop "$2" "${3:-TERM}" ;;
*)
  sed -n '2,13p' "$0"
  exit 2
  ;;
esac
