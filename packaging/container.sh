#!/usr/bin/env bash
# Does the work of a make target in the container of the Dockerfile. macOS runs this with bash 3.2.
#
#   container.sh check                                       fails unless an engine answers
#   container.sh quickstart | demo
#   container.sh archives REGISTRY RELEASE ARCHITECTURE...   writes a tar archive of the images to the standard output; RELEASE is 1 or 0
#
# CONTAINER_ENGINE names another engine than docker or podman, and BASE_IMAGE a mirror of the image of Rust.
set -euo pipefail
repo=$(cd "$(dirname "$0")/.." && pwd)

die() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}

engine=${CONTAINER_ENGINE:-$(command -v docker || command -v podman || true)}
[ -n "$engine" ] || die "on this system, the build runs in a container: install Docker or Podman, and run this again"
said=$("$engine" info 2>&1 >/dev/null) || die "$engine does not answer: start it, and run this again. It says: $said"

# The folders of the repository. In a worktree, or in a clone with --shared or --reference, some are outside of the checkout.
git_folders() {
  [ -e "$repo/.git" ] || return 0
  git -C "$repo" rev-parse --path-format=absolute --git-common-dir
  git -C "$repo" -c core.quotePath=false count-objects -v | sed -n 's/^alternate: //p'
}

name=zkensemble-$$
options=(--rm --init "--name=$name" --sig-proxy=false --security-opt=label=disable "--volume=$repo:$repo:ro" "--workdir=$repo")
# The build asks git for the commit.
while IFS= read -r folder; do
  [ "$folder" -ef "$repo/.git" ] || options+=("--volume=$folder:$folder:ro")
done < <(git_folders)
# Cargo compares the times of files, so each checkout needs its own build.
options+=("--volume=zkensemble-build-$(printf %s "$repo" | cksum | cut -d ' ' -f 1):/build" --volume=zkensemble-crates:/usr/local/cargo/registry)
case ${1:-} in
check) exit 0 ;;
quickstart)
  options+=(--publish=127.0.0.1:2181-2183:2181-2183 --publish=127.0.0.1:2280-2283:2280-2283)
  command=(packaging/forward.sh make quickstart)
  echo "The members run in a container. For a client, run: ${engine##*/} exec -it $name /build/target/debug/zk-cli" >&2
  ;;
demo) command=(make demo) ;;
archives)
  options+=("--env=REGISTRY=$2" "--env=RELEASE=$3" "--env=ARCHITECTURES=${*:4}")
  command=(packaging/release.py archives)
  ;;
*) die "usage: container.sh check | quickstart | demo | archives REGISTRY RELEASE ARCHITECTURE..." ;;
esac

"$engine" build --target=tools --tag=zkensemble-tools ${BASE_IMAGE:+"--build-arg=BASE=$BASE_IMAGE"} "$repo" >&2
# Ctrl-C reaches only the client of the engine.
trap '"$engine" stop "$name" >/dev/null 2>&1 || true' EXIT
trap 'exit 130' INT TERM
"$engine" run "${options[@]}" zkensemble-tools "${command[@]}" &
wait $!
