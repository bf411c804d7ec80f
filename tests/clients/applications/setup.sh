# shellcheck shell=bash
# The applications of tests/clients/applications, each in a directory of the cache. Sourced by tests/harness/setup.sh.

APPLICATIONS_POM=$REPO_DIR/tests/clients/applications/java/pom.xml

fetch_application_jars() {
  say "the jars of $1 $2 with Maven"
  mvn -q -B -f "$APPLICATIONS_POM" -P "$1" -Dapplication.version="$2" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$3/lib" &&
    cp "$APPLICATIONS_POM" "$3"
}

# application_jars PROFILE VERSION
application_jars() {
  local dir=$ZKE_CACHE/$1-$2
  cmp -s "$APPLICATIONS_POM" "$dir/pom.xml" || rm -rf "$dir"
  fill "$dir" fetch_application_jars "$1" "$2" || die "the jars of $1 could not be fetched"
}

# unpack_with_libraries PACKAGE... DIR: the packages, and those that they need and this machine lacks. An installation would start a server.
unpack_with_libraries() (
  local named=("${@:1:$#-1}") lacking packages
  say "unpacking Debian's ${named[*]}"
  # An upgrade has the installed version in brackets. A second C library would not fit the machine's loader.
  lacking=$(apt-get install -s --no-install-recommends "${named[@]}" | awk '$1 == "Inst" && $3 !~ /^\[/ { print $2 }') || exit 1
  mapfile -t packages < <(printf '%s\n' "${named[@]}" "$lacking" | grep . | sort -u)
  cd "${!#}" && apt-get download -qq -o APT::Sandbox::User=root "${packages[@]}" || exit 1
  for package in *.deb; do dpkg -x "$package" . && rm "$package" || exit 1; done
)

# For the system's Python, which any user can run. PostgreSQL has the version of the distribution.
fetch_patroni() {
  local major
  major=$(apt-cache depends postgresql | sed -n 's/^ *Depends: postgresql-\([0-9]*\)$/\1/p')
  unpack_with_libraries "postgresql-$major" "postgresql-client-$major" "$1" &&
    "$VENV_DIR/bin/pip" --python /usr/bin/python3 install -q --disable-pip-version-check --root-user-action ignore --target "$1/python" \
      "patroni[zookeeper]==$PATRONI_VERSION" "kazoo==$KAZOO_VERSION" "psycopg2-binary==$PSYCOPG2_VERSION"
}

# ClickHouse as a library. Its dependencies are for data frames, which the tests do not use.
fetch_chdb() {
  say "fetching chdb-core $CHDB_VERSION"
  "$VENV_DIR/bin/pip" install -q --disable-pip-version-check --no-deps --target "$1" "chdb-core==$CHDB_VERSION"
}

setup_chdb() { fill "$ZKE_CACHE/chdb-$CHDB_VERSION" fetch_chdb || die "chdb-core could not be fetched"; }

setup_applications() {
  have ss || apt_install iproute2
  [ -x /usr/bin/python3 ] || apt_install python3
  [ -d /usr/share/zoneinfo ] || apt_install tzdata
  apt_has postgresql || apt_update
  setup_chdb
  setup_s3
  application_jars flink "$FLINK_VERSION"
  application_jars hadoop "$HADOOP_VERSION"
  application_jars hbase "$HBASE_VERSION"
  application_jars bookkeeper "$BOOKKEEPER_VERSION"
  suite_jars solr "$SOLR_DIR"
  fill "$ZKE_CACHE/patroni-$PATRONI_VERSION" fetch_patroni || die "Patroni could not be fetched"
  if [[ $(apt-cache policy clickhouse-server) == *"Candidate: $CLICKHOUSE_VERSION"* ]]; then
    fill "$ZKE_CACHE/clickhouse-$CLICKHOUSE_VERSION" unpack_with_libraries clickhouse-server clickhouse-common || die "ClickHouse could not be fetched"
  else
    say "this system has no package of ClickHouse $CLICKHOUSE_VERSION, so its tests will be skipped"
  fi
  say "applications ready"
}
