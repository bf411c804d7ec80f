"""What the runner of the acceptance suites reads and writes, without any server."""

import run
from suites import document, java_clients, outcomes
from suites.outcomes import FAILED, PASSED, SKIPPED, Outcome
from suites.table import SUITES
from zkharness.servers import JAVA, OURS

KAZOO, GO = SUITES[0].name, SUITES[1].name


def both_files(found):
    return found.render(SUITES) + found.render_skips(SUITES)


def test_a_run_replaces_its_own_rows_and_leaves_the_others():
    first = document.Document()
    first.replace(KAZOO, "1.0", JAVA, {"a": Outcome(PASSED), "b": Outcome(SKIPPED, "wants | more")})
    first.replace(GO, "1.0", OURS, {"c": Outcome(FAILED, "line 1")})
    text = both_files(first)
    second = document.Document(text)
    assert both_files(second) == text
    second.replace(KAZOO, "1.0", OURS, {"a": Outcome(PASSED), "b": Outcome(PASSED)})
    second.replace(GO, "1.0", OURS, {"c": Outcome(PASSED)})
    rows = both_files(second).splitlines()
    assert any(row.startswith(f"| {KAZOO} |") and row.endswith("| 1 | 0 | 1 | 2 | 0 | 0 |") for row in rows)
    assert f"| {KAZOO} | b | wants \\| more | 1 |  |" in rows
    assert "## Failed" not in rows


def test_a_run_leaves_the_counts_of_the_applications_and_the_skipped_tests_of_other_suites(tmp_path, monkeypatch):
    before, skipped = document.FILE.read_text(), document.SKIPPED_FILE.read_text()
    for name, text in (("FILE", before), ("SKIPPED_FILE", skipped)):
        monkeypatch.setattr(document, name, tmp_path / name)
        (tmp_path / name).write_text(text)
    document.update(SUITES[1], OURS, {"a": Outcome(SKIPPED, "new")}, SUITES)
    after = document.FILE.read_text()
    assert after != before
    assert after.split(document.APPLICATIONS)[1] == before.split(document.APPLICATIONS)[1]
    assert set(document.SKIPPED_FILE.read_text().splitlines()) == {*skipped.splitlines(), f"| {GO} | a | new |  | 1 |"}


def test_the_page_and_the_list_of_skipped_tests_are_as_a_run_writes_them():
    text = document.FILE.read_text().partition(document.APPLICATIONS)[0] + document.SKIPPED_FILE.read_text()
    assert both_files(document.Document(text)) == text


def test_what_both_servers_say_is_in_one_row_and_what_is_skipped_is_counted():
    found = document.Document()
    disabled = Outcome(SKIPPED, "public void org.x.A.b() throws java.lang.Exception is @Disabled")
    found.replace(GO, "1.0", JAVA, {"A.b()": disabled, "A.c(int)[1]": disabled, "B.d": Outcome(FAILED, "late")})
    found.replace(GO, "1.0", OURS, {"A.b()": disabled, "A.c(int)[1]": Outcome(PASSED), "B.d": Outcome(FAILED)})
    rows = both_files(found).splitlines()
    assert f"| {GO} | A | @Disabled | 2 | 1 |" in rows
    assert f"| {GO} | B.d | late | failed |" in rows


def test_reasons_fit_a_cell_and_name_no_path_of_this_machine():
    assert document.printable("File\n  /usr/lib/x/test_lock.py: a | b at /node/child") == "File test_lock.py: a \\| b at /node/child"
    assert len(document.printable("x" * 1000)) == document.WHY_MAX


def test_lines_of_each_framework_are_read():
    go = (
        "    a_test.go:1: fine\n\x16--- PASS: TestA (0.01s)\n    zk_test.go:12: Create: bad\n    cluster_test.go:9: [ZKERR] exit\n"
        "\x16--- FAIL: TestB (1.00s)\n    \x16--- PASS: TestB/part (0.0s)\n"
    )
    assert outcomes.from_go(go) == {"TestA": Outcome(PASSED), "TestB": Outcome(FAILED, "zk_test.go:12: Create: bad")}
    cargo = (
        "test one ... ok\ntest two::case_1 ... FAILED\ntest three - should panic ... ok\n"
        "thread 'two::case_1' (7) panicked at tests/t.rs:3:5:\nno node\n"
        "test four has been running for over 60 seconds\ntest five has been running for over 60 seconds\ntest five ... ok\n"
    )
    assert outcomes.from_cargo(cargo) == {
        "one": Outcome(PASSED),
        "two::case_1": Outcome(FAILED, "tests/t.rs:3:5: no node"),
        "three": Outcome(PASSED),
        "four": Outcome(FAILED, "did not end"),
        "five": Outcome(PASSED),
    }
    pytest = "kazoo/tests/test_a.py::B::test_c PASSED [  1%]\nkazoo/tests/test_a.py::test_d[1] FAILED [  2%]\n"
    assert outcomes.from_pytest(pytest) == {"test_a.B.test_c": Outcome(PASSED), "test_a.test_d[1]": Outcome(FAILED)}
    assert outcomes.from_cases("ok this works\nnot ok that: why: so\n") == {"this works": Outcome(PASSED), "that": Outcome(FAILED, "why: so")}


def test_what_did_not_run_is_a_failure_until_it_runs():
    short = run.whole({"a": Outcome(PASSED)}, 3)
    assert short[run.MISSING] == Outcome(FAILED, "2 of 3 tests did not run", 2)
    assert run.whole(short | {"b": Outcome(PASSED), "c": Outcome(PASSED)}, 3) == {name: Outcome(PASSED) for name in "abc"}


def test_a_method_with_parameters_is_run_with_its_class():
    listed = {"org.a.OneTest": [], "org.a.TwoTest": []}
    assert java_clients.wanted(listed, ["OneTest.a()", "OneTest.b()", "TwoTest.c()", "TwoTest.d(Path)[2]"]) == {"org.a.OneTest": ["a", "b"], "org.a.TwoTest": []}
