# shellcheck shell=bash
# The tools that make, publish and check a release. tests/harness/setup.sh sources this.

build_crate() { cargo install --quiet --locked --root "$2" "$1"; }

build_go() { setup_go && GOBIN=$2/bin CGO_ENABLED=0 go install -trimpath -ldflags "-s -w" "$1"; }

get_tool() {
  local name=$1 version=$2 build=$3 source=$4 dir=$5
  say "fetching $name $version (once)"
  from_conda "$name=$version" "$name" "$dir" || { say "building $name $version (some minutes)" && "$build" "$source" "$dir"; }
}

# setup_tool NAME VERSION build_crate|build_go SOURCE: takes conda-forge's build where micromamba is installed, because that is faster.
setup_tool() { fill "$ZKE_CACHE/$1-$2" get_tool "$@" || die "$1 $2 could not be installed"; }

# The tools of `make image`.
setup_programs() {
  setup_build
  setup_image
  fill "$ZKE_CACHE/cargo-auditable-$CARGO_AUDITABLE_VERSION" build_crate "cargo-auditable@$CARGO_AUDITABLE_VERSION" || die "cargo-auditable could not be built"
}

setup_rust_target() {
  [ -d "$(cd "$REPO_DIR" && rustc --print target-libdir --target "$1")" ] || (cd "$REPO_DIR" && rustup target add "$1") || die "Rust has no standard library for $1"
}

# setup_compilers DEBIAN-ARCHITECTURE...
setup_compilers() {
  local architecture machine
  for architecture; do
    machine=${architecture/amd64/x86_64} && machine=${machine/arm64/aarch64}
    have "$machine-linux-gnu-gcc" || apt_install "gcc-${machine/_/-}-linux-gnu" "libc6-dev-$architecture-cross"
    setup_rust_target "$machine-unknown-linux-gnu"
  done
}

# `helm upgrade --reset-then-reuse-values` came with 3.14.
helm_is_new() { have helm && printf 'v3.14\n%s\n' "$(helm version --template='{{.Version}}')" | sort -VC; }

setup_skopeo() { have skopeo || apt_install skopeo; }

# An optimised build installs its own tools later, because they depend on the nodes of the cluster.
setup_deploy() {
  [ -z "${REGISTRY:-}" ] || setup_skopeo
  setup_build
  setup_image
  helm_is_new || [ -d "$HELM_DIR" ] || {
    say "Helm 3.14 or later is not installed. To save the next minutes, press Ctrl-C, install it (https://helm.sh/docs/intro/install/), and run this again"
    setup_helm
  }
}

setup_release() {
  setup_programs
  setup_helm
  setup_compilers amd64 arm64
  setup_skopeo
  setup_tool syft "$SYFT_VERSION" build_go "github.com/anchore/syft/cmd/syft@v$SYFT_VERSION"
  setup_tool cosign "$COSIGN_VERSION" build_go "github.com/sigstore/cosign/v3/cmd/cosign@v$COSIGN_VERSION"
}

setup_release_tests() {
  setup_release
  setup_tool actionlint "$ACTIONLINT_VERSION" build_go "github.com/rhysd/actionlint/cmd/actionlint@v$ACTIONLINT_VERSION"
  setup_rust_target aarch64-apple-darwin
  setup_rust_target x86_64-pc-windows-msvc
  setup_debian
  # crun refuses a machine with both versions of cgroups.
  have podman && have runc || apt_install podman runc catatonit netavark iptables
  have qemu-aarch64-static || apt_install qemu-user-static
  apt_has docker-registry || apt_update
  fill "$ZKE_CACHE/docker-registry" unpack_programs docker-registry || die "Debian's docker-registry could not be fetched"
}

setup_site() {
  setup_build
  setup_tool mdbook "$MDBOOK_VERSION" build_crate "mdbook@$MDBOOK_VERSION"
}
