"""No message of an agent has a credential, whatever the store answers."""

import json
from pathlib import Path

import pytest
from zkharness.agents import Operated
from zkharness.leaks import MARK, STORES, Echo, leaks

# The status and the page of an answer, and what the message says about it.
ANSWERS = [
    (403, "<html>{request}</html>", "refuses the credentials (HTTP 403 Forbidden)"),
    (404, "{encoded}", "(HTTP 404 Not Found)"),
    (400, "<Error><Code>{quoted}</Code></Error>", "(HTTP 400 Bad Request)"),
    (400, f"<Error><Code>{MARK}</Code></Error>", "(HTTP 400 Bad Request)"),
    (403, "<Error><Code>AccessDenied</Code><Message>{request}</Message></Error>", "(AccessDenied)"),
    # The parser quotes the name of a tag that does not match.
    (200, "<html></{quoted}>", "not that of an object store"),
]


@pytest.mark.parametrize("provider", STORES)
def test_an_answer_that_repeats_the_request_is_not_quoted(single: Operated, tmp_path: Path, provider: str) -> None:
    """Fault: the error page of a proxy brought the signature of Azure into the log and the report."""
    with Echo() as echo:
        store, values = echo.store(provider)
        for key, value in values.items():
            (tmp_path / "secrets" / f"{STORES[provider][1]}.{key}").write_text(value)
        for echo.status, echo.page, expected in ANSWERS:
            with single.backups(store, environment={"RUST_LOG": "debug"}) as agent:
                problem = agent.wait("problem")
                assert leaks({"report": json.dumps(agent.report()), "log": agent.log.read_text()}, [MARK]) == []
                assert expected in problem
        assert leaks({"request": echo.requests[0]}, [MARK]), "the requests have a credential"
