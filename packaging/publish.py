"""Pushes and signs a release."""

import os
from pathlib import Path

from dist import CHECKSUMS, Dist
from project import Failure, run, say
from registry import Registry


def signer() -> list[str]:
    """The options of cosign."""
    if key := os.environ.get("COSIGN_KEY"):
        if "://" not in key and not Path(key).is_file():
            raise Failure(f"COSIGN_KEY={key}: no such file")
        # The public log would reveal the names of private images.
        return ["--yes", f"--key={key}", "--use-signing-config=false", "--tlog-upload=false"]
    if os.environ.get("ACTIONS_ID_TOKEN_REQUEST_URL") or os.environ.get("SIGSTORE_ID_TOKEN"):
        return ["--yes"]
    raise Failure("no key to sign with: set COSIGN_KEY to a file from `cosign generate-key-pair`, or to the URI of a key service")


def publish(dist: Dist, registry: Registry, options: list[str]) -> None:
    # First, so that a wrong password of the key leaves nothing unsigned in the registry.
    run("cosign", "sign-blob", *options, f"--bundle={dist.folder / CHECKSUMS}.sigstore.json", dist.folder / CHECKSUMS)

    def sign(name: str) -> None:
        say(f"signing {name}")
        run("cosign", "sign", *options, f"--allow-http-registry={registry.plain_http}", name)

    for name, archives in dist.images.items():
        sign(registry.push_image(name, dist.tag, archives))
    # The chart goes last, so that no published chart names a missing image.
    sign(registry.push_chart(dist.tag, dist.chart))
