"""The build hook that generates `quorate.v1` (messages) and `quorate.rpc` (methods) from the protos."""

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from google.api.annotations_pb2 import http
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# These reads are POST routes because they have a body.
POSTED_READS = {"Check", "CheckAllocation", "CheckPlacement", "GetStandingLink", "GetWhatIf"}


def find_protos(root: Path) -> Path:
    """A source distribution has its own protos, and a checkout has those of the repository."""
    for protos in (root / "proto", root.parent.parent / "proto"):
        if (protos / "quorate/v1").is_dir():
            return protos
    raise FileNotFoundError(f"{root}/../../proto is missing: build in a whole checkout, or from a source distribution")


def compile_protos(protos: Path, source: Path) -> list[FileDescriptorProto]:
    with tempfile.TemporaryDirectory() as directory:
        descriptors = Path(directory, "descriptors")
        flags = [f"-I{protos}", f"--python_out={source}", f"--pyi_out={source}", f"-o{descriptors}"]
        files = sorted(protos.glob("quorate/v1/*.proto"))
        subprocess.run([sys.executable, "-m", "grpc_tools.protoc", *flags, *files], check=True)
        return list(FileDescriptorSet.FromString(descriptors.read_bytes()).file)


def messages(files: Sequence[FileDescriptorProto]) -> Iterator[str]:
    yield '"""The messages and enums of quorate.v1. Generated; do not edit."""'
    for file in files:
        names = [message.name for message in file.message_type]
        for enum in file.enum_type:
            names += [enum.name, *(value.name for value in enum.value)]
        for name in names:
            yield f"from .{Path(file.name).stem}_pb2 import {name} as {name}"


def methods(files: Sequence[FileDescriptorProto]) -> Iterator[str]:
    yield '"""The unary methods of quorate.v1, for `Client.call`. Generated; do not edit."""'
    yield "from . import v1\nfrom ._method import Method"
    for service in (service for file in files for service in file.service):
        yield f"\n\nclass {service.name}:"
        for method in service.method:
            if method.client_streaming or method.server_streaming:
                continue
            options: Any = method.options
            is_read = bool(options.Extensions[http].get) or method.name in POSTED_READS
            types = ", ".join(name.removeprefix(".quorate.") for name in (method.input_type, method.output_type))
            yield f'    {method.name} = Method("/quorate.v1.{service.name}/{method.name}", {types}, {is_read=})'


class Generator(BuildHookInterface[Any]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        protos = find_protos(root)
        if self.target_name == "sdist":
            for folder in ("quorate/v1", "google/api"):
                build_data["force_include"][str(protos / folder)] = f"proto/{folder}"
            return
        package = root / "src/quorate"
        if (package / "v1").exists():
            shutil.rmtree(package / "v1")
        files = compile_protos(protos, package.parent)
        (package / "v1/__init__.py").write_text("\n".join(messages(files)) + "\n")
        (package / "rpc.py").write_text("\n".join(methods(files)) + "\n")
