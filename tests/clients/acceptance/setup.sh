# shellcheck shell=bash
# What the acceptance suites need, by the clients of the package registries. Sourced by tests/harness/setup.sh.
# Each suite has a directory of the cache, named by its version: what is fetched is whole, and never committed.

ACCEPTANCE_DIR=$REPO_DIR/tests/clients/acceptance

KAZOO_SUITE_PACKAGES="kazoo[test,sasl]==$KAZOO_VERSION kerberos==$KERBEROS_VERSION pytest==$PYTEST_VERSION
pytest-timeout==$PYTEST_TIMEOUT_VERSION pyopenssl==$PYOPENSSL_VERSION"

fetch_kazoo_suite() {
  say "the tests of kazoo $KAZOO_VERSION and what they are written with"
  # shellcheck disable=SC2086 # the packages are split on purpose
  python3 -m venv "$KAZOO_SUITE_DIR" && "$KAZOO_SUITE_DIR/bin/pip" install -q --disable-pip-version-check $KAZOO_SUITE_PACKAGES &&
    echo "$KAZOO_SUITE_PACKAGES" >"$KAZOO_SUITE_DIR/.complete"
}

# The client reads the build date of `srvr` as ZooKeeper 3.4 wrote it; its cluster tests wait for servers that way. It learns
# the form of today beside the old one. Built once, the tests need no Go.
build_go_suite() {
  local module
  say "building the tests of go-zookeeper $GO_ZOOKEEPER_VERSION"
  module=$(cd / && go mod download -json "github.com/go-zookeeper/zk@v$GO_ZOOKEEPER_VERSION" | sed -n 's/^\t"Dir": "\(.*\)".*/\1/p') &&
    cp -R "$module/." "$1" && chmod -R u+w "$1" &&
    sed -i -e 's|built on (\\d\\d/\\d\\d/\\d\\d\\d\\d |built on ([0-9/-]{10} |' \
      -e 's|time.Parse("01/02/2006 15:04 MST", match\[1\])|parseBuildTime(match[1])|' "$1/flw.go" &&
    cat >>"$1/flw.go" <<'GO' && (cd "$1" && go test -c -o zk.test .)

func parseBuildTime(text string) (time.Time, error) {
	if built, err := time.Parse("2006-01-02 15:04 MST", text); err == nil {
		return built, nil
	}
	return time.Parse("01/02/2006 15:04 MST", text)
}
GO
}

fetch_node_client() {
  say "node-zookeeper-client $NODE_ZOOKEEPER_VERSION"
  npm install --silent --no-audit --no-fund --no-package-lock --prefix "$1" "node-zookeeper-client@$NODE_ZOOKEEPER_VERSION"
}

# fetch_suite_jars NAME DIR: the dependencies of tests/clients/acceptance/NAME/pom.xml, which is kept beside them to tell when it changed.
fetch_suite_jars() {
  say "the jars of $1 with Maven"
  mvn -q -B -f "$ACCEPTANCE_DIR/$1/pom.xml" -Dkafka.version="$KAFKA_VERSION" -Dsolr.version="$SOLR_VERSION" \
    -Dzookeeper.version="$ZOOKEEPER_VERSION" -Dcurator.version="$CURATOR_VERSION" dependency:copy-dependencies -DoutputDirectory="$2/lib" &&
    cp "$ACCEPTANCE_DIR/$1/pom.xml" "$2/pom.xml"
}

suite_jars() {
  cmp -s "$ACCEPTANCE_DIR/$1/pom.xml" "$2/pom.xml" || rm -rf "$2"
  fill "$2" fetch_suite_jars "$1" || die "the jars of $1 could not be fetched"
}

# crate_source NAME VERSION DIR: what the registry has of a crate, its tests included.
crate_source() {
  local home=${CARGO_HOME:-$HOME/.cargo} manifest
  manifest=$(mktemp -d)/Cargo.toml
  printf '[package]\nname = "fetch"\nversion = "0.0.0"\nedition = "2024"\n[lib]\npath = "lib.rs"\n[workspace]\n[dependencies]\n%s = "=%s"\n' "$1" "$2" >"$manifest"
  touch "${manifest%/*}/lib.rs"
  cargo fetch --quiet --manifest-path "$manifest" && cp -R "$home"/registry/src/*/"$1-$2"/. "$3"
  rm -rf "${manifest%/*}"
}

# build_rust_suite DIR TEST OPTIONS...: builds one test program of the crate in DIR, and leaves only it.
build_rust_suite() {
  local dir=$1 test=$2
  shift 2
  (
    cd "$dir" || exit 1
    export RUSTUP_TOOLCHAIN CARGO_TARGET_DIR=$dir/target CARGO_PROFILE_DEV_LTO=off CARGO_PROFILE_DEV_DEBUG=0 RUSTFLAGS=--cap-lints=warn
    RUSTUP_TOOLCHAIN=$(rust_channel)
    cargo test --quiet --no-run --test "$test" "$@" 2>&1 | { grep -E '^error' -A 12 || true; }
    find target/debug/deps -type f -executable -name "$test-*" -exec mv {} suite \;
    rm -rf target
    [ -x suite ]
  )
}

build_rust_zookeeper() {
  say "building the tests of the Rust crate zookeeper $RUST_ZOOKEEPER_VERSION"
  crate_source zookeeper "$RUST_ZOOKEEPER_VERSION" "$1" && build_rust_suite "$1" test
}

# Its tests start containers by a crate that no registry has. Ours has the same name and starts processes.
build_rust_zookeeper_client() {
  say "building the tests of the Rust crate zookeeper-client $RUST_ZOOKEEPER_CLIENT_VERSION"
  crate_source zookeeper-client "$RUST_ZOOKEEPER_CLIENT_VERSION" "$1" && mkdir "$1/testcontainers" &&
    cp "$ACCEPTANCE_DIR/rust_zookeeper_client/testcontainers.rs" "$1/testcontainers/" &&
    printf '[package]\nname = "testcontainers"\nversion = "0.0.0"\nedition = "2024"\n[lib]\npath = "testcontainers.rs"\n' >"$1/testcontainers/Cargo.toml" &&
    printf '\n[dev-dependencies.testcontainers]\npath = "testcontainers"\n' >>"$1/Cargo.toml" &&
    build_rust_suite "$1" zookeeper --features tokio,tls,sasl-digest-md5
}

setup_kazoo_suite() {
  local need=()
  have krb5-config || need+=(libkrb5-dev)
  have unshare || need+=(util-linux)
  have ip || need+=(iproute2)
  apt_install "${need[@]}"
  setup_kerberos
  if [ "$(cat "$KAZOO_SUITE_DIR/.complete" 2>/dev/null)" != "$KAZOO_SUITE_PACKAGES" ]; then
    rm -rf "$KAZOO_SUITE_DIR"
    fetch_kazoo_suite || die "the tests of kazoo could not be fetched"
  fi
}

setup_c_client() { [ -e /usr/include/zookeeper/zookeeper.h ] || apt_install libzookeeper-mt-dev; }

setup_acceptance() {
  setup_c_client
  local need=()
  have node || need+=(nodejs)
  have npm || need+=(npm)
  apt_install "${need[@]}"
  setup_kazoo_suite
  setup_go
  fill "$GO_SUITE_DIR" build_go_suite || die "the tests of go-zookeeper could not be built"
  fill "$NODE_CLIENT_DIR" fetch_node_client || die "the client for Node could not be fetched"
  fill "$RUST_ZOOKEEPER_DIR" build_rust_zookeeper || die "the tests of the Rust crate zookeeper could not be built"
  cmp -s "$ACCEPTANCE_DIR/rust_zookeeper_client/testcontainers.rs" "$RUST_ZOOKEEPER_CLIENT_DIR/testcontainers/testcontainers.rs" ||
    rm -rf "$RUST_ZOOKEEPER_CLIENT_DIR"
  fill "$RUST_ZOOKEEPER_CLIENT_DIR" build_rust_zookeeper_client || die "the tests of the Rust crate zookeeper-client could not be built"
  suite_jars kafka "$KAFKA_DIR"
  suite_jars solr "$SOLR_DIR"
  suite_jars zookeeper "$ZOOKEEPER_SUITE_DIR"
  suite_jars curator "$CURATOR_SUITE_DIR"
  say "acceptance suites ready"
}
