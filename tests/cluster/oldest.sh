# shellcheck shell=bash
# The programs of the oldest Kubernetes that the chart supports. tests/harness/setup.sh sources this.

OLDEST_PROGRAMS="kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy"

oldest_from_conda() {
  have micromamba && micromamba create --quiet --yes --no-deps --override-channels -c conda-forge -p "$1/prefix" \
    "kubernetes-server=$OLDEST_KUBERNETES_VERSION" "kubernetes-node=$OLDEST_KUBERNETES_VERSION" >/dev/null &&
    (cd "$1/prefix/bin" && xargs install -D -t "$1/bin" <<<"$OLDEST_PROGRAMS")
}

# Kubernetes replaces its own modules by folders that its module lacks. Each is published with the major version 0.
oldest_from_source() (
  local version=v$OLDEST_KUBERNETES_VERSION names=k8s.io/component-base/version minor=${OLDEST_KUBERNETES_VERSION#1.}
  say "building Kubernetes $version (once; about 10 minutes on two cores)"
  mkdir -p "$1/prefix" && cd "$1/prefix" && go mod init oldest && go mod edit "-require=k8s.io/kubernetes@$version" &&
    sed -n "s|^\t\(k8s.io/[^ ]*\) => ./staging.*|replace \1 => \1 v0.$minor|p" "$(cd / && go list -m -f '{{.GoMod}}' "k8s.io/kubernetes@$version")" >>go.mod &&
    printf 'k8s.io/kubernetes/cmd/%s\n' $OLDEST_PROGRAMS | CGO_ENABLED=0 xargs go build -mod=mod -trimpath -o "$1/bin/" \
      -ldflags "-s -w -X $names.gitVersion=$version -X $names.gitMajor=1 -X $names.gitMinor=${minor%%.*}"
)

fetch_oldest() { { oldest_from_conda "$1" || oldest_from_source "$1"; } && rm -r "$1/prefix"; }

setup_oldest() {
  setup_cluster
  fill "$ZKE_CACHE/kubernetes-$OLDEST_KUBERNETES_VERSION" fetch_oldest || die "Kubernetes $OLDEST_KUBERNETES_VERSION could not be installed"
}
