"""A marked secret, a server that repeats it, and the search for it."""

import base64
import json
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote

from .ports import free_port

MARK = "MarkedSecretValue"
# For each provider: a destination, the block of its credentials, and their values.
STORES = {
    "s3": ("s3://backups/zk", "s3Credentials", {"accessKeyId": f"Id{MARK}", "secretAccessKey": f"Key{MARK}", "sessionToken": f"{MARK}/+="}),
    "azure": ("https://zoo.blob.core.windows.net/backups/zk", "azureCredentials", {"storageSasToken": f"sv=2020-12-06&sig={MARK}%2B%3D"}),
    "google": ("gs://backups/zk", "googleCredentials", {}),
}


def forms(secret: str) -> list[str]:
    """`secret` as it is, in hexadecimal, and in Base64 at each of its three offsets."""
    encoded = [base64.b64encode(b"x" * offset + secret.encode()).decode()[4:-4] for offset in range(3)]
    return [secret, secret.encode().hex(), *encoded]


def leaks(texts: dict[str, str], secrets: list[str]) -> list[str]:
    """The lines that have one of the secrets, each with the name of its text."""
    wanted = [form.lower() for secret in secrets for form in forms(secret)]
    return [f"{name}: {line}" for name, text in texts.items() for line in text.splitlines() if any(form in line.lower() for form in wanted)]


def google_key() -> str:
    """The key of a service account. The library signs its tokens with it, and asks no service for one."""
    key = subprocess.run(["openssl", "genpkey", "-algorithm", "RSA"], check=True, capture_output=True, text=True).stdout
    return json.dumps({"private_key": key, "private_key_id": MARK, "client_email": f"{MARK}@example.com"})


class Echo:
    """Stands in place of an object store, and repeats each request in its answer, as the error pages of proxies do."""

    def __init__(self, host: str = "127.0.0.1") -> None:
        self.status, self.page = 403, "<html>{request} {quoted} {encoded}</html>"
        self.requests: list[str] = []
        echo = self

        class Handler(BaseHTTPRequestHandler):
            def answer(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                # The credentials come first, because a message has a limited length.
                parts = sorted([*self.path.split("&"), *self.headers.values()], key=lambda part: not leaks({"": part}, [MARK]))
                request = " ".join(parts)
                echo.requests.append(request)
                body = echo.page.format(request=request, quoted=quote(request, safe=""), encoded=base64.b64encode(request.encode()).decode()).encode()
                self.send_response_only(echo.status)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_PUT = do_POST = do_DELETE = answer

        self.server = ThreadingHTTPServer((host, free_port()), Handler)
        self.address = f"{host}:{self.server.server_port}"

    def __enter__(self) -> "Echo":
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.server.shutdown()
        self.server.server_close()

    def store(self, provider: str) -> tuple[dict[str, object], dict[str, str]]:
        """The fields of the resource, and the values of the Secret that has the name of the provider."""
        destination, block, values = STORES[provider]
        values = values or {"applicationCredentials": google_key()}
        credentials = {key: {"name": provider, "key": key} for key in values}
        return {"destinationPath": destination, "endpointURL": f"http://{self.address}", block: credentials}, values
