"""Reads a libvirt domain from standard input, and prints: UUID VCPUS MEMORY [SCOPE]."""

import sys
from uuid import UUID
from xml.etree import ElementTree


def describe(domain: ElementTree.Element) -> str:
    uuid, memory = domain.findtext("uuid"), domain.find("memory")
    if uuid is None or memory is None:
        raise ValueError("it needs <uuid> and <memory>")
    # The maximums: no hook is called when a guest grows up to them.
    vcpus = int(domain.findtext("vcpu", "1"))
    size = f"{int(memory.text or '')}{memory.get('unit', 'KiB')}"
    scope = domain.findtext("metadata/{urn:quorate}scope", "").strip()
    if "\n" in scope:
        raise ValueError("its scope has a line break")
    return f"{UUID(uuid)} {vcpus} {size} {scope}"


if __name__ == "__main__":
    try:
        print(describe(ElementTree.parse(sys.stdin.buffer).getroot()))
    except (ElementTree.ParseError, ValueError) as error:
        sys.exit(f"quorate hook: read the domain XML: {error}")
