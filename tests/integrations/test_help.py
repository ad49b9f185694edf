"""Every example of `--help` runs."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from guide import run_script
from harness import ROOT
from nodes import Nodes

SESSION = (ROOT / "crates/cli/src/program/help/examples.txt").read_text().replace("\n\n", "\n").splitlines()
BENCHES = [line for line in SESSION if line.startswith("quorate bench")]


def pages(node: Nodes, *verb: str) -> Iterator[str]:
    page = node.run(*verb, "-h").stdout
    yield page
    listed = re.search(r"(?s)\nCommands:\n(.*?)\n\n" if verb else r"(?s)\nDefine quotas:(.*)\nGlobal options:", page)
    for name in re.findall(r"(?m)^  ([a-z-]+) ", listed[1] if listed else ""):
        if name != "help":
            yield from pages(node, *verb, name)


def test_the_help_shows_the_session_and_no_other_example(node: Nodes) -> None:
    _, *of_verbs = pages(node)
    # A long line would be wrapped, and could not be pasted.
    without_usage = (re.sub(r"(?s)\nUsage:.*?\n\n", "\n", page) for page in of_verbs)
    assert {line for page in without_usage for line in re.findall(r"(?m)^ +(quorate .*)", page)} == set(SESSION)


def test_a_subcommand_shows_its_examples_first_and_no_global_options(node: Nodes) -> None:
    examples, options = node.run("quota", "set", "--help").stdout.split("\nUsage:")
    assert "\n  quorate quota set " in examples
    assert "--soft" in options
    assert "--timeout" not in options
    assert "--timeout" in node.run("--help").stdout


def test_the_examples_run_in_order(node: Nodes, tmp_path: Path) -> None:
    (tmp_path / "train.py").touch()
    (tmp_path / "prices.csv").write_text("model,input_tokens\nlarge,2.50\n")
    (tmp_path / "small_team.yaml").write_text("name: small_team\nquotas: [{resource: vcpus, policy: {limit: 8}}]\n")
    amounts = '[{"scope": "acme/ml", "resource": "memory_gb", "amount": "1"}]'
    (tmp_path / "commands.jsonl").write_text(f'{{"reserve": {{"lines": {amounts}}}}}\n')
    (tmp_path / "inventory.yaml").write_text(f"items: [{{key: vm-1, lines: {amounts}}}]\n")
    lines = [line for line in SESSION if line not in BENCHES]
    script = "\n".join(lines).replace("--count 30", "--count 30 --output json >booking.json")
    script = re.sub(r"(?<= )17\b", lambda _: r"""$(grep -oP '"booking_id":\K\d+' booking.json)""", script)
    script = script.replace("--reason launch", "--reason launch --output json >override.json")
    script = script.replace(" 23 ", r""" $(grep -oP '"revision":\K\d+' override.json) """)
    script = script.replace("--key request-81", "--key request-81 --output json >charge.json")
    script = re.sub(r"(?<= )81\b", lambda _: r"""$(grep -oP '"charge_id":\K\d+' charge.json)""", script)
    script = script.replace('"launch week"', '"launch week" --output json >increase.json')
    script = re.sub(r"(?<= )57\b", lambda _: r"""$(grep -oP '"increase_id":\K\d+' increase.json)""", script)
    revision = """quorate scope get acme --output json | grep -oP '"revision":\\K\\d+' | sort -n | tail -n 1"""
    script = script.replace("quorate reconcile", f"echo revision: $({revision}) >>inventory.yaml\nquorate reconcile")
    run_script(script, node.env | {"QUORATE_TOKEN": node.json("auth", "init")["token"]}, tmp_path)


def test_the_lines_to_try_grant_once(node: Nodes, tmp_path: Path) -> None:
    start, *lines = re.findall(r"(?m)^  (quorate .*)", node.run("--help").stdout)
    assert start.startswith("quorate dev ")
    run_script("\n".join([*lines, f"{lines[-1]}: exit code 3"]), node.env, tmp_path)


@pytest.mark.parametrize("line", BENCHES)
def test_the_examples_of_bench_run(line: str, node: Nodes, tmp_path: Path) -> None:
    run_script(f"{line} --count 8 --duration 1h --timeout 2m", node.env, tmp_path)
