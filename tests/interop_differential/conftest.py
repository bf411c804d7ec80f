"""Two servers that should not differ."""


import pytest
from zkharness import servers


@pytest.fixture
def pair(tmp_path):
    """An empty Java server and an empty one under test."""
    made = [servers.Member(tmp_path / "java", servers.JAVA), servers.Member(tmp_path / "tested", servers.implementation())]
    for member in made:
        member.launch()
    for member in made:
        member.wait_ready()
    yield made
    for member in made:
        member.kill()
