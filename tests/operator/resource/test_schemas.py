"""Fields of v1alpha1 are only added: each schema takes all that the schemas of earlier builds take."""

import re
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
import yaml
from zkharness.places import REPO, STORING_BUILDS

Schema = dict[str, Any]
# Quantities got the pattern of Kubernetes, and sizes two more units.
CHANGED_IN_FC38864 = re.compile(r"\.(divisor|(limits|requests)\[]|sizeLimit|size|max|step): pattern")
DROPPED_DEFAULTS = (
    # The operator has to tell an absent field from false. A resource that has stored neither keeps its clients by its status.
    ".spec.networkPolicy.enabled: default",
    # The operator applies the same default if there is a secretName, which the earlier schemas require.
    ".spec.tls.client.clientAuth: default",
)


def schema_of(definition: str) -> Schema:
    return next(version for version in yaml.safe_load(definition)["spec"]["versions"] if version["name"] == "v1alpha1")["schema"]["openAPIV3Schema"]


def breaks(old: Schema, new: Schema | None, path: str = "") -> Iterator[str]:
    """The differences that refuse, prune or change a resource. rules.rs covers the rules in CEL."""
    if new is None:
        yield f"{path}: removed"
        return
    narrower = {
        "type": new.get("type") not in (None, old.get("type")),
        "required": bool(set(new.get("required", ())) - set(old.get("required", ()))),
        "enum": "enum" in new and ("enum" not in old or not set(old["enum"]) <= set(new["enum"])),
        "pattern": new.get("pattern") not in (None, old.get("pattern")),
        # The default of an object follows from those of its fields.
        "default": "default" in old and "properties" not in old and new.get("default") != old["default"],
        **{key: old.get(key) and not new.get(key) for key in ("nullable", "x-kubernetes-preserve-unknown-fields")},
        **{key: key in new and (key not in old or new[key] < old[key]) for key in ("maximum", "maxLength", "maxItems", "maxProperties")},
        **{key: key in new and (key not in old or new[key] > old[key]) for key in ("minimum", "minLength", "minItems", "minProperties")},
    }
    yield from (f"{path}: {key}" for key, applies in narrower.items() if applies)
    for name, field in old.get("properties", {}).items():
        yield from breaks(field, new.get("properties", {}).get(name), f"{path}.{name}")
    for key in ("items", "additionalProperties"):
        if isinstance(old.get(key), dict):
            yield from breaks(old[key], new.get(key), f"{path}[]")


# A shallow clone lacks these commits.
@pytest.mark.full
@pytest.mark.parametrize("commit", STORING_BUILDS)
def test_each_schema_takes_what_that_of_an_earlier_build_takes(commit: str) -> None:
    files = subprocess.check_output(["git", "ls-tree", "--name-only", commit, "crds/"], cwd=REPO, text=True).split()
    assert "crds/zkensembles.yaml" in files
    for file in files:
        old = schema_of(subprocess.check_output(["git", "show", f"{commit}:{file}"], cwd=REPO, text=True))
        found = [one for one in breaks(old, schema_of((REPO / file).read_text())) if one not in DROPPED_DEFAULTS]
        assert [one for one in found if not (commit == STORING_BUILDS[0] and CHANGED_IN_FC38864.search(one))] == [], file


@pytest.mark.parametrize("change", [{"type": "string"}, {"maximum": 6}, {"minimum": 1}, {"enum": [3]}, {"default": 5}, {"nullable": False}])
def test_a_narrower_field_is_found(change: Schema) -> None:
    field = {"type": "integer", "maximum": 7, "default": 3, "nullable": True}
    old = {"items": {"properties": {"a": field}}}
    assert list(breaks(old, {"items": {"properties": {"a": field | change}}})) == [f"[].a: {key}" for key in change]
    assert list(breaks(old, {"items": {"properties": {"a": field | {"maximum": 9}, "b": field}}})) == []
    assert list(breaks(old, {"items": {"required": ["b"]}})) == ["[]: required", "[].a: removed"]
