"""What `make release` writes."""

import hashlib
import json
import shutil
import tarfile

import pytest
import yaml
from build import is_release
from making import FOR_REGISTRY, WITH_A_BUILD, call, make, one, tag_of
from project import REPO, TARGET, VERSION, Architecture

pytestmark = WITH_A_BUILD
IMAGES = [(name, architecture) for name in ("zk-server", "zk-operator") for architecture in Architecture]


def test_the_checksums_cover_every_file(dist):
    checked = call("sha256sum", "--check", "--strict", "SHA256SUMS", folder=dist, LC_ALL="C").splitlines()
    assert checked == [f"{file.name}: OK" for file in sorted(dist.iterdir()) if file.name != "SHA256SUMS"]


@pytest.mark.parametrize(("name", "architecture"), IMAGES)
def test_both_kinds_of_readers_take_an_image(dist, tmp_path, name, architecture):
    archive = dist / f"{name}-{tag_of(dist)}-{architecture}.tar"
    for transport in ("docker-archive", "oci-archive"):
        # A copy checks each digest.
        call("skopeo", "copy", f"{transport}:{archive}:{FOR_REGISTRY}/{name}:{tag_of(dist)}", f"dir:{tmp_path / transport}")
        found = json.loads(call("skopeo", "inspect", f"dir:{tmp_path / transport}"))
        assert (found["Architecture"], found["Labels"]["org.opencontainers.image.version"]) == (architecture, VERSION)


@pytest.mark.parametrize("sbom", [f"{name}-*-{architecture}" for name, architecture in IMAGES] + ["kubectl-zk-*-arm64"])
def test_an_sbom_names_crates_and_debians_packages(dist, sbom):
    names = {component["name"] for component in json.loads(one(dist, f"{sbom}.cdx.json").read_text())["components"]}
    expected = {"zk-server": {"libc6", "libgssapi-krb5-2", "busybox"}, "zk-operator": {"libc6", "ca-certificates"}, "kubectl-zk": {"kube"}}
    assert names >= {"rustls", *expected[sbom.partition("-*")[0]]}
    assert "zk-sim" not in names


@pytest.mark.parametrize("architecture", Architecture)
def test_a_debian_package_has_the_programs_of_its_architecture(dist, tmp_path, architecture):
    package = one(dist, f"*_{architecture}.deb")
    assert call("dpkg-deb", "--field", package, "Architecture").strip() == architecture
    call("dpkg-deb", "--extract", package, tmp_path)
    assert {"amd64": "X86-64", "arm64": "AArch64"}[architecture] in call("readelf", "--file-header", tmp_path / "usr/bin/zk-server")
    with tarfile.open(one(dist, f"zkensemble-*-{architecture.machine}.tar.gz")) as tar:
        assert tar.extractfile(f"zkensemble-{tag_of(dist)}-bin/bin/zk-server").read() == (tmp_path / "usr/bin/zk-server").read_bytes()


def test_the_krew_manifest_leads_to_the_plugin(dist, tmp_path):
    listed = yaml.safe_load((dist / "zk.yaml").read_text())["spec"]["platforms"]
    platforms = {entry["selector"]["matchLabels"]["arch"]: entry for entry in listed if entry["selector"]["matchLabels"]["os"] == "linux"}
    assert set(platforms) == set(Architecture)
    for architecture, entry in platforms.items():
        archive = dist / entry["uri"].rpartition("/")[2]
        assert hashlib.sha256(archive.read_bytes()).hexdigest() == entry["sha256"]
        shutil.unpack_archive(archive, tmp_path / architecture)
    commit = call("git", "rev-parse", "HEAD", folder=REPO).strip()
    assert f"{VERSION} (commit {commit}" in call(tmp_path / Architecture.native() / platforms[Architecture.native()]["bin"], "--version")


def test_a_second_release_compiles_nothing(dist):
    """Fault: the builds for the two architectures made each other's build scripts out of date."""
    programs = sorted(TARGET.glob("*-unknown-linux-gnu/release/zk-operator"))
    before = [program.stat().st_mtime_ns for program in programs]
    make("release")
    assert len(programs) == len(Architecture) and [program.stat().st_mtime_ns for program in programs] == before


def test_a_build_in_another_folder_gives_the_same_bytes(dist, tmp_path):
    other = tmp_path / "another checkout"
    call("git", "clone", "--quiet", "--no-checkout", REPO, other)
    call("git", "reset", "--quiet", call("git", "rev-parse", "HEAD", folder=REPO).strip(), folder=other)
    # The sources as they are, with changes that are not committed.
    for name in call("git", "ls-files", "--cached", "--others", "--exclude-standard", folder=REPO).splitlines():
        if (REPO / name).is_file():
            (other / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPO / name, other / name)
    make("release", folder=other, REGISTRY=FOR_REGISTRY, CARGO_TARGET_DIR=str(other / "target"), TZ="Asia/Tokyo")
    assert (other / "target/dist/SHA256SUMS").read_text() == (dist / "SHA256SUMS").read_text()


# The second build takes more than an hour. With CI=true a skipped test fails, so pytest lists this one only for a tag.
test_a_build_in_another_folder_gives_the_same_bytes.__test__ = is_release()
