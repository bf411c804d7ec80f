import pytest
from zkharness.agents import Operated


@pytest.fixture
def zoo(tmp_path):
    with Operated(tmp_path, "zoo", 3, {"snapCount": 100}) as group:
        group.wait_ready()
        yield group


@pytest.fixture
def single(tmp_path):
    """An ensemble of one member."""
    with Operated(tmp_path, "zoo", 1) as group:
        group.wait_ready()
        yield group
