"""The guide of the LLM gateway, on a closed cluster."""

import re
from collections.abc import Callable
from pathlib import Path

from guide import blocks, run_guide
from nodes import Nodes

GUIDE = "docs/llm-gateway.md"


def undated(invoice: str) -> str:
    return re.sub(r"(?m)^\d{4}-\d\d,", "MONTH,", invoice)


def test_the_guide_leads_from_the_first_call_to_the_invoice(closed: Callable[[str], Nodes], tmp_path: Path) -> None:
    node = closed("")
    output = run_guide(GUIDE, node.env, tmp_path)
    assert undated(output).endswith(undated(blocks(GUIDE, "output")[0])), output
