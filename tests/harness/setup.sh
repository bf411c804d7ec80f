#!/usr/bin/env bash
# Installs what the two commands need and a fresh Debian-like machine lacks. Safe to run again: what is there is left alone.
#
#   setup.sh build     Rust toolchain and C linker                                            (make quickstart)
#   setup.sh check     the above, and a Python venv with pytest and kazoo                     (make check)
#   setup.sh bench     the above, JDK 17, Maven, the Java oracle's jars, chdb-core            (make bench)
#   setup.sh profile   Rust, Python, and llvm-profdata                                        (make profile)
#   setup.sh test      JDK, Maven and those jars, the venv, Helm, the test cluster            (make test)
#   setup.sh full      the above and all that follows, except the tools of a release          (make test-full)
#   setup.sh deny      Rust and cargo-deny, built once (about 3 minutes)                      (make deny)
#   setup.sh e2e       Rust, JDK, the Python venv, Helm, versitygw, chdb-core, the C client, Chromium, Argo CD, Velero, and the test cluster unless E2E_KUBECONFIG names one  (make e2e)
#   setup.sh acceptance  Rust, JDK, Maven, Go, Node, and the suites of tests/clients/acceptance  (make acceptance)
#   setup.sh applications  JDK, Maven, the Python venv, and the applications of tests/clients/applications
#   setup.sh cluster   a Kubernetes from conda-forge and Debian if micromamba is installed, else the next
#   setup.sh newest    Go, and the newest Kubernetes built with it once (about 10 minutes)
#   setup.sh oldest    the oldest Kubernetes that the chart supports
#   setup.sh image [ARCHITECTURE...]  Rust, the tools that write images, and cross compilers  (make image)
#   setup.sh deploy    Rust, the tools that write images, Helm; with REGISTRY also skopeo     (make deploy)
#   setup.sh release   all of `image`, the newest Helm, skopeo, syft, cosign                  (make release, make publish)
#   setup.sh release-tests  the above, all of `test`, a registry, an emulator of arm64, actionlint, podman  (make test-release)
#   setup.sh site      mdBook                                                                 (make site)
#   setup.sh debian    a minimal system with systemd for the tests of the package, made once (about 2 minutes)
#   setup.sh helm      Go, and Helm built with it once (about 3 minutes)
#   setup.sh s3        Go, and the S3 server versitygw built with it once (about 3 minutes)
#   setup.sh azure     Node, and Azurite, the emulator of Azure Blob Storage
#   setup.sh prometheus  the programs of Debian's package, prometheus and promtool
#   setup.sh released  programs and chart of each release, built once (some minutes each)
#   setup.sh kerberos  those of krb5-kdc, for tests with tickets
set -euo pipefail
if [ "$(uname -s)" != Linux ]; then
  echo "setup: error: this needs Linux. On this system, only make quickstart, make demo and make deploy work" >&2
  exit 1
fi
. "$(dirname "$0")/common.sh"
# shellcheck source=../clients/acceptance/setup.sh
. "$REPO_DIR/tests/clients/acceptance/setup.sh"
# shellcheck source=../clients/applications/setup.sh
. "$REPO_DIR/tests/clients/applications/setup.sh"
# shellcheck source=../../packaging/setup.sh
. "$REPO_DIR/packaging/setup.sh"
# shellcheck source=cluster/setup.sh
. "$REPO_DIR/tests/harness/cluster/setup.sh"

apt_updated=
apt_update() {
  [ -z "$apt_updated" ] || return 0
  say "apt-get update"
  apt-get update -qq || die "apt-get update failed"
  apt_updated=1
}

apt_install() {
  [ $# -eq 0 ] && return 0
  have apt-get || die "missing: $*; this machine has no apt-get, so install them by hand"
  [ "$(id -u)" = 0 ] || die "missing: $*; run 'sudo apt-get install $*', and then this command again without sudo"
  apt_update
  say "apt-get install $*"
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends "$@" >/dev/null ||
    die "apt-get install $* failed"
}

apt_has() { [ -n "$(apt-cache policy "$1" 2>/dev/null | sed -n 's/^ *Candidate: *//p' | grep -v '(none)')" ]; }

# from_conda "PACKAGE=VERSION.." "PROGRAM.." DIR: the programs that come this way are linked to nothing in their prefix.
from_conda() {
  # shellcheck disable=SC2086 # the lists are split on purpose
  have micromamba && micromamba create --quiet --yes --no-deps --override-channels -c conda-forge -p "$3/prefix" $1 >/dev/null &&
    (cd "$3/prefix/bin" && install -D -t "$3/bin" $2)
  local status=$?
  rm -rf "$3/prefix"
  return $status
}

# unpack_packages PACKAGE...: puts their files into the working directory.
unpack_packages() {
  apt-get download -qq -o APT::Sandbox::User=root "$@" || return 1
  local package
  for package in *.deb; do dpkg -x "$package" . && rm "$package" || return 1; done
}

# The channel of rust-toolchain.toml is the only one the project is built with.
rust_channel() { sed -n 's/^channel *= *"\(.*\)"/\1/p' "$REPO_DIR/rust-toolchain.toml"; }

NO_RUST="Rust is missing: install rustup (https://rustup.rs), and run this again. With Docker or Podman, make quickstart CONTAINER=1 needs no Rust"

# Fails before the first download if this machine has no Rust and cannot get it. These releases have no package rustup.
check_rust() {
  [ -d "$HOME/.cargo/bin" ] && PATH=$HOME/.cargo/bin:$PATH
  have rustup || have cargo || { have apt-get && [ "$(id -u)" = 0 ] && ! grep -qE 'CODENAME=(bullseye|bookworm|focal|jammy)' /etc/os-release; } || die "$NO_RUST"
}

setup_rust() {
  local channel
  channel=$(rust_channel)
  if ! have rustup && ! have cargo; then
    say "no Rust found; trying Debian's rustup"
    apt_update
    apt_has rustup && apt_install rustup
  fi
  if have rustup; then
    # `rustup show` alone would install lazily and quietly; say it, since it is a large download.
    if ! rustup toolchain list | grep -q "^$channel"; then
      say "rustup toolchain install $channel"
      rustup toolchain install "$channel" --profile minimal --component rustfmt --component clippy ||
        die "rustup could not install $channel"
    fi
  elif ! have cargo; then
    die "$NO_RUST"
  fi
  (cd "$REPO_DIR" && cargo --version >/dev/null) || die "cargo does not run; Rust $channel is needed"
}

setup_build() {
  check_rust
  local need=()
  have cc || need+=(build-essential)
  have pkg-config || need+=(pkg-config)
  [ -d /etc/ssl/certs ] || need+=(ca-certificates)
  apt_install "${need[@]}"
  setup_rust
  say "build tools ready: $(cd "$REPO_DIR" && cargo --version)"
}

java_major() { java -version 2>&1 | sed -n 's/.*version "\([0-9]*\).*/\1/p'; }

setup_java() {
  local need=()
  if ! have javac || [ "$(java_major)" -lt 17 ]; then
    if apt_has openjdk-17-jdk-headless; then need+=(openjdk-17-jdk-headless); else need+=(default-jdk-headless); fi
  fi
  have mvn || need+=(maven)
  apt_install "${need[@]}"
  "$HARNESS_DIR/java-server.sh" jars
}

PYTHON_PACKAGES="kazoo==$KAZOO_VERSION pure-sasl==$PURE_SASL_VERSION pytest==$PYTEST_VERSION pytest-timeout==$PYTEST_TIMEOUT_VERSION
pytest-xdist==$PYTEST_XDIST_VERSION PyYAML==$PYYAML_VERSION ruff==$RUFF_VERSION mypy==$MYPY_VERSION"

# A venv is bound to its path, so it is made in place. A file that is written last lists its packages. New packages are added
# to the existing venv, because other runs may be using it.
make_venv() {
  say "python venv with $PYTHON_PACKAGES"
  [ -e "$VENV_DIR/.complete" ] || { rm -rf "$VENV_DIR" && python3 -m venv "$VENV_DIR"; } || return 1
  # shellcheck disable=SC2086 # the packages are split on purpose
  "$VENV_DIR/bin/pip" install -q --disable-pip-version-check $PYTHON_PACKAGES && echo "$PYTHON_PACKAGES" >"$VENV_DIR/.complete"
}

setup_python() {
  have python3 || apt_install python3
  [ "$(cat "$VENV_DIR/.complete" 2>/dev/null)" = "$PYTHON_PACKAGES" ] && return 0
  if ! python3 -c 'import ensurepip' 2>/dev/null; then apt_install python3-venv; fi
  make_venv || die "the Python packages could not be installed"
}

build_deny() {
  say "building cargo-deny $CARGO_DENY_VERSION (once; some minutes)"
  cargo install --quiet --locked --root "$1" "cargo-deny@$CARGO_DENY_VERSION"
}

fill_deny() { fill "$DENY_DIR" build_deny || die "cargo-deny could not be built"; }

setup_deny() {
  setup_build
  fill_deny
  say "cargo-deny ready: $DENY_DIR/bin/cargo-deny"
}

# It must read the counts of the compiler's version of LLVM.
fetch_profdata() {
  say "fetching llvm-profdata $LLVM_VERSION"
  have micromamba && micromamba create --quiet --yes --override-channels -c conda-forge -p "$1/prefix" "llvm-tools=$LLVM_VERSION" >/dev/null &&
    ln -s prefix/bin "$1/bin" && return 0
  (cd "$REPO_DIR" && rustup component add llvm-tools && ln -s "$(rustc --print sysroot)/lib/rustlib/$(rustc --print host-tuple)/bin" "$1/bin")
}

setup_profile() {
  setup_build
  have python3 || apt_install python3
  have openssl || apt_install openssl
  (cd "$REPO_DIR" && [[ $(rustc -vV) == *"LLVM version: $LLVM_VERSION."* ]]) || die "the compiler has another LLVM than LLVM_VERSION in versions.env"
  fill "$PROFDATA_DIR" fetch_profdata || die "llvm-profdata could not be fetched"
}

go_is_new() { have go && printf 'go%s\n' "$GO_VERSION" "$(go env GOVERSION | sed 's/^go//')" | sort -VC; }

# The toolchain is a module like any other to a Go that is too old; a module's files have no mode, so programs are made executable.
fetch_go() {
  local machine dir
  machine=$(go env GOHOSTARCH)
  say "fetching Go $GO_VERSION"
  dir=$(cd / && go mod download -json "golang.org/toolchain@v0.0.1-go$GO_VERSION.linux-$machine" | sed -n 's/^\t"Dir": "\(.*\)".*/\1/p') &&
    cp -R "$dir/." "$1" && chmod -R u+w "$1" && chmod +x "$1"/bin/* "$1"/pkg/tool/*/*
}

setup_go() {
  have go || apt_install golang-go
  go_is_new && return 0
  fill "$GO_DIR" fetch_go || die "Go $GO_VERSION could not be fetched"
  PATH=$GO_DIR/bin:$PATH
}

setup_image() {
  have python3 || apt_install python3
  have readelf || apt_install binutils
  "$REPO_DIR/packaging/sysroot.py"
}

# The release of this machine, from the mirror that it uses. /java has the distribution's packages of the Java server.
make_debian() {
  local release mirror
  release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
  mirror=$(apt-get indextargets --format '$(REPO_URI)' "Release: $release" | head -n 1)
  chmod 755 "$1" && debootstrap --variant=minbase --include=systemd-sysv,adduser "$release" "$1" "$mirror" >/dev/null &&
    rm "$1"/var/cache/apt/archives/*.deb && mkdir "$1/java" && (cd "$1/java" && apt-get download -qq -o APT::Sandbox::User=root zookeeper zookeeperd)
}

setup_debian() {
  have debootstrap || apt_install debootstrap
  have systemd-nspawn || apt_install systemd-container
  apt_has zookeeper || apt_update
  fill "$DEBIAN_DIR" make_debian || die "debootstrap failed"
}

build_helm() {
  say "building Helm $HELM_VERSION (once; about 3 minutes)"
  GOBIN=$1 CGO_ENABLED=0 go install -trimpath -ldflags "-s -w" "helm.sh/helm/v4/cmd/helm@v$HELM_VERSION"
}

setup_helm() {
  setup_go
  fill "$HELM_DIR" build_helm || die "Helm could not be built"
  say "Helm ready: $HELM_DIR/helm"
}

fetch_helm() { from_conda "kubernetes-helm=$PACKAGED_HELM_VERSION" helm "$1" && mv "$1/bin/helm" "$1" && rmdir "$1/bin"; }

# A release is packed with the newest Helm. For the tests, a built one is enough.
setup_any_helm() { [ -d "$HELM_DIR" ] || fill "$PACKAGED_HELM_DIR" fetch_helm || setup_helm; }

build_s3() {
  say "building versitygw $VERSITYGW_VERSION (once; about 3 minutes)"
  GOBIN=$1 CGO_ENABLED=0 go install -trimpath -ldflags "-s -w" "github.com/versity/versitygw/cmd/versitygw@v$VERSITYGW_VERSION"
}

setup_s3() {
  setup_go
  have curl || apt_install curl
  fill "$VERSITYGW_DIR" build_s3 || die "versitygw could not be built"
}

fetch_azurite() {
  say "fetching Azurite $AZURITE_VERSION"
  npm install --silent --no-audit --no-fund --no-package-lock --prefix "$1" "azurite@$AZURITE_VERSION"
}

setup_azure() {
  have npm || apt_install npm
  fill "$AZURITE_DIR" fetch_azurite || die "Azurite could not be fetched"
}

# unpack_programs PACKAGE... DIR: an installation would start a server on this machine.
unpack_programs() (
  cd "${!#}" && mkdir packages && cd packages && unpack_packages "${@:1:$#-1}" && mv usr/bin/* .. && cd .. && rm -r packages
)

fetch_prometheus() {
  say "fetching Debian's prometheus"
  local packages=(prometheus)
  # Since Debian 13, it has a package of its own.
  if apt_has promtool; then packages+=(promtool); fi
  unpack_programs "${packages[@]}" "$1"
}

setup_prometheus() {
  have apt-get || die "no apt-get: install prometheus by hand and put it on the path"
  apt_has prometheus || apt_update
  fill "$PROMETHEUS_DIR" fetch_prometheus || die "Debian's prometheus could not be fetched"
  say "Prometheus ready: $PROMETHEUS_DIR/prometheus, $PROMETHEUS_DIR/promtool"
}

# A KDC and its tools, unpacked for the same reason. The libraries that all clients need are the machine's.
KERBEROS_PACKAGES="krb5-kdc krb5-admin-server krb5-user libkadm5srv-mit12 libkadm5clnt-mit12 libkdb5-10 libgssrpc4 libverto1 libverto-libev1 libev4"

fetch_kerberos() {
  say "fetching Debian's krb5-kdc"
  # shellcheck disable=SC2086 # the packages are split on purpose
  (cd "$1" && unpack_packages $KERBEROS_PACKAGES && rm -rf etc lib)
}

setup_kerberos() {
  have apt-get || die "no apt-get: install MIT's KDC (krb5kdc, kadmin.local, kinit) by hand"
  ldconfig -p | grep libgssapi_krb5 >/dev/null || apt_install libgssapi-krb5-2
  apt_has krb5-kdc || apt_update
  fill "$KERBEROS_DIR" fetch_kerberos || die "Debian's krb5-kdc could not be fetched"
  say "Kerberos ready: $KERBEROS_DIR"
}

# build_released COMMIT TARGET DIR: the releases share the dependencies in TARGET.
# Cargo finds changes by the times of files. Without --touch, it would take the crates of the previous release for those of this one.
build_released() {
  say "building the release $1 (once; some minutes)"
  mkdir "$3/source" && git -C "$REPO_DIR" archive "$1" | tar -x --touch -C "$3/source" &&
    (cd "$3/source" && CARGO_TARGET_DIR=$2 CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false \
      cargo build --quiet --locked -p zk-server -p zk-operator --bin zk-server --bin zk-operator) &&
    cp "$2"/debug/zk-{server,operator} "$3" && mv "$3/source/charts" "$3/charts" && rm -r "$3/source"
}

setup_released() (
  mkdir -p "$ZKE_CACHE"
  target=$(mktemp -d "$ZKE_CACHE/target.XXXXXX")
  trap 'rm -rf "$target"' EXIT
  for released in $RELEASED_COMMITS; do
    git -C "$REPO_DIR" cat-file -e "$released^{commit}" 2>/dev/null ||
      die "this clone lacks the release $released: git fetch --unshallow"
    fill "$ZKE_CACHE/released-$released" build_released "$released" "$target" || die "the release $released could not be built"
  done
  say "releases ready: $RELEASED_COMMITS"
)

fetch_argo_cd() {
  say "fetching Argo CD $ARGO_CD_VERSION"
  have micromamba && micromamba create --quiet --yes --override-channels -c conda-forge -p "$1/prefix" "argocd-cli=$ARGO_CD_VERSION" redis-server >/dev/null
}

setup_argo_cd() { fill "$ZKE_CACHE/argo-cd-$ARGO_CD_VERSION" fetch_argo_cd || die "Argo CD could not be fetched: it needs micromamba"; }

# build_in_module MODULE@VERSION DIR PACKAGE...: `go install` refuses a module that replaces one of its dependencies.
# Not each module proxy has the release of Kubernetes' libraries that the module names, so it gets a later patch release.
build_in_module() (
  cd "$2" && go mod download "$1" && cp -r --no-preserve=mode "$(go env GOMODCACHE)/$1" source && cd source &&
    go mod edit "-require=k8s.io/cli-runtime@v$VELERO_LIBRARIES_VERSION" &&
    CGO_ENABLED=0 go build -mod=mod -buildvcs=false -trimpath -ldflags "-s -w" -o "$2/" "${@:3}" && rm -r "$2/source"
)

build_velero() {
  say "building Velero $VELERO_VERSION (once; about 6 minutes)"
  build_in_module "github.com/vmware-tanzu/velero@v$VELERO_VERSION" "$1" ./cmd/velero ./cmd/velero-restore-helper &&
    build_in_module "github.com/vmware-tanzu/velero-plugin-for-aws@v$VELERO_AWS_VERSION" "$1" ./velero-plugin-for-aws ./hack/cp-plugin &&
    python3 "$HARNESS_DIR/image.py" --binaries "$1" --output "$1" velero velero-plugin
}

setup_velero() { setup_go && fill "$ZKE_CACHE/velero-$VELERO_VERSION" build_velero || die "Velero could not be built"; }

setup_cert_manager() { setup_go && "$REPO_DIR/tests/harness/cluster/cert-manager/build.sh" >/dev/null; }

setup_kube_router() {
  have iptables && have ipset || apt_install iptables ipset
  setup_go && "$REPO_DIR/tests/harness/cluster/kube-router/build.sh" >/dev/null
}

# The tests build these programs. With an empty cache of Go and beside the clusters, that would outlast their time limits.
setup_gitops() {
  setup_go
  local program
  for program in flux health; do
    go -C "$REPO_DIR/tests/kubernetes/$program" build -buildvcs=false -o /dev/null || die "tests/kubernetes/$program could not be built"
  done
}

setup_consistency() {
  setup_go
  go -C "$REPO_DIR/tests/server/consistency/clients" mod download || die "the modules of tests/server/consistency could not be fetched"
}

# For the operator's status page.
setup_browser() { have chromium || apt_install chromium; }

setup_check() {
  setup_build
  have shellcheck || apt_install shellcheck
  [ "$(id -u)" != 0 ] || have mkfs.ext4 || apt_install e2fsprogs
  setup_python
}

setup_test() {
  setup_check
  local need=()
  have ip || need+=(iproute2)
  have openssl || need+=(openssl)
  have curl || need+=(curl)
  have nc.openbsd || need+=(netcat-openbsd)
  apt_install "${need[@]}"
  setup_image
  setup_java
  setup_any_helm
  setup_prometheus
  # Without root no cluster can start, and the tests say so.
  [ -n "${E2E_KUBECONFIG:-}" ] || [ "$(id -u)" != 0 ] || setup_cluster
  say "test tools ready: Java server $ZOOKEEPER_VERSION, kazoo $KAZOO_VERSION"
}

setup_e2e() {
  setup_build
  setup_java
  setup_python
  setup_any_helm
  setup_s3
  setup_chdb
  setup_c_client
  setup_browser
  setup_released
  setup_cert_manager
  setup_argo_cd
  setup_gitops
  setup_velero
  [ -z "${E2E_KUBECONFIG:-}" ] || return 0
  setup_newest
  setup_kube_router
}

setup_full() {
  setup_test
  setup_helm
  setup_e2e
  setup_oldest
  fill_deny
  setup_azure
  setup_kerberos
  setup_debian
  setup_consistency
  setup_applications
  setup_acceptance
  setup_site
}

case "${1:-test}" in
build) setup_build ;;
check) setup_check ;;
bench) setup_build && setup_java && setup_python && setup_chdb ;;
profile) setup_profile ;;
test) setup_test ;;
full) setup_full ;;
deny) setup_deny && setup_python ;;
e2e) setup_e2e ;;
acceptance) setup_build && setup_java && setup_python && setup_acceptance ;;
applications) setup_java && setup_python && setup_applications ;;
cluster) setup_cluster ;;
newest) setup_newest ;;
oldest) setup_oldest ;;
image) setup_programs && setup_compilers "${@:2}" ;;
deploy) setup_deploy ;;
release) setup_release ;;
release-tests) setup_test && setup_kazoo_suite && setup_release_tests ;;
site) setup_site ;;
debian) setup_debian ;;
helm) setup_helm ;;
s3) setup_s3 ;;
azure) setup_azure ;;
prometheus) setup_prometheus ;;
kerberos) setup_kerberos ;;
released) setup_build && setup_released ;;
*) die "usage: setup.sh build|check|bench|profile|test|full|deny|e2e|acceptance|applications|cluster|newest|oldest|image|deploy|release|release-tests|site|debian|helm|s3|azure|prometheus|kerberos|released" ;;
esac
