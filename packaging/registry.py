"""Pushes to an OCI registry. A tag that exists never gets other content."""

import base64
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import oci
from project import Failure, run, say, tool

# As the distribution specification has them. Without a dot or a port, an engine takes the host for a name at Docker Hub.
HOST = r"localhost(:\d+)?|[a-zA-Z0-9-]+((\.[a-zA-Z0-9-]+)+(:\d+)?|:\d+)"
PATH = r"(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*"
# The answers for a tag or a repository that does not exist. Docker Hub and GitHub deny access to a missing repository.
ABSENT = re.compile("manifest unknown|name unknown|not found|denied|403 .?Forbidden", re.I)


@dataclass(frozen=True)
class Registry:
    host: str
    # Empty, or with a slash at its end.
    folder: str
    plain_http: bool = False

    @staticmethod
    def parse(text: str, plain_http: bool = False) -> "Registry":
        name = text.strip().removeprefix("oci://").removeprefix("https://").rstrip("/")
        if not re.fullmatch(f"({HOST}){PATH}", name):
            raise Failure(f"REGISTRY={text}: give a host and a path in lower case, such as registry.example.com/team. For HTTP, add PLAIN_HTTP=1")
        host, _, path = name.partition("/")
        return Registry(host, f"{path}/" if path else "", plain_http)

    def name(self, repository: str) -> str:
        return f"{self.host}/{self.folder}{repository}"

    def manifest(self, reference: str) -> bytes | None:
        """None if the registry shows none to this account."""
        command = [tool("skopeo"), "inspect", "--raw", "--retry-times=3", f"--tls-verify={not self.plain_http}", f"docker://{reference}"]
        done = subprocess.run(command, capture_output=True, env=os.environ)
        message = done.stderr.decode(errors="replace").strip()
        if done.returncode == 0 or ABSENT.search(message):
            return done.stdout if done.returncode == 0 else None
        hint = ". If the registry has no TLS, add PLAIN_HTTP=1" if "HTTP response to HTTPS client" in message else ""
        raise Failure(f"cannot read {reference}: {message}{hint}")

    def check(self) -> None:
        """Fails if the registry does not answer or refuses the login. Call it before a long build."""
        self.manifest(self.name("zk-server"))
        # The answer for a wrong login can equal that for a missing repository. So skopeo tests the stored login, if there is one.
        command = [tool("skopeo"), "login", f"--tls-verify={not self.plain_http}", self.host]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=os.environ)
        if "credentials are invalid" in done.stdout:
            raise Failure(f"{self.host} refuses the login: run `docker login {self.host}`, or correct REGISTRY_USER and REGISTRY_PASSWORD")

    def push_image(self, repository: str, tag: str, archives: Iterable[Path]) -> str:
        """Pushes one image for the platforms of all archives. Returns its name with its digest."""
        reference = f"{self.name(repository)}:{tag}"
        with tempfile.TemporaryDirectory() as layout:
            digest, present = oci.join(archives, Path(layout)), self.manifest(reference)
            if present is None:
                say(f"pushing {reference}")
                options = ["--all", "--preserve-digests", "--retry-times=3", "--quiet", f"--dest-tls-verify={not self.plain_http}"]
                run("skopeo", "copy", *options, f"oci:{layout}", f"docker://{reference}")
            elif oci.digest(present) != digest:
                raise taken(reference)
        return f"{self.name(repository)}@{digest}"

    def push_chart(self, tag: str, chart: Path) -> str:
        name = self.name("charts/zk-operator")
        if self.manifest(f"{name}:{tag}") is None:
            say(f"pushing {name}:{tag}")
            run("helm", "push", f"--plain-http={self.plain_http}", chart, f"oci://{self.name('charts')}")
        present = self.manifest(f"{name}:{tag}")
        if present is None or [layer["digest"] for layer in json.loads(present).get("layers", [])] != [oci.digest(chart.read_bytes())]:
            raise taken(f"{name}:{tag}")
        return f"{name}@{oci.digest(present)}"

    def credential_helper(self) -> str | None:
        file = Path(os.environ.get("DOCKER_CONFIG", Path.home() / ".docker"), "config.json")
        try:
            config = json.loads(file.read_bytes()) if file.exists() else {}
            helper: str | None = config.get("credHelpers", {}).get(self.host) or config.get("credsStore")
        except (OSError, ValueError, AttributeError) as error:
            raise Failure(f"{file}: {error}") from None
        return helper

    @contextmanager
    def login(self) -> Iterator[None]:
        """Gives REGISTRY_USER and REGISTRY_PASSWORD to all tools. Without them, the tools read the file of `docker login`."""
        user, password = os.environ.get("REGISTRY_USER"), os.environ.get("REGISTRY_PASSWORD")
        if bool(user) != bool(password):
            raise Failure("set both REGISTRY_USER and REGISTRY_PASSWORD, or neither")
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "config.json")
            if user:
                hosts = [self.host, "https://index.docker.io/v1/"] if self.host == "docker.io" else [self.host]
                file.write_text(json.dumps({"auths": dict.fromkeys(hosts, {"auth": base64.b64encode(f"{user}:{password}".encode()).decode()})}))
                os.environ.update(DOCKER_CONFIG=folder, REGISTRY_AUTH_FILE=str(file), HELM_REGISTRY_CONFIG=str(file))
            elif helper := self.credential_helper():
                # skopeo knows `credHelpers`, but not `credsStore`.
                file.write_text(json.dumps({"credHelpers": {self.host: helper}}))
                os.environ.setdefault("REGISTRY_AUTH_FILE", str(file))
            yield


def taken(reference: str) -> Failure:
    return Failure(f"{reference} exists with other content, and nodes may have it already. Release a new version")
