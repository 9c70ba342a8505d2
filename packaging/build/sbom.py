"""Writes a binary's bill of materials and its crates' licences: sbom.py TRIPLE BINARY BOM LICENSES.

Cargo.lock also names what tests and other systems need, so the crates are those of `cargo tree`.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tomllib
import uuid
from collections import defaultdict
from datetime import UTC, datetime
from pathlib import Path

from cyclonedx.model import HashAlgorithm, HashType
from cyclonedx.model.bom import Bom
from cyclonedx.model.component import Component, ComponentType
from cyclonedx.model.license import LicenseExpression
from cyclonedx.output.json import JsonV1Dot5
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from packageurl import PackageURL

PROGRAM = "millstream-engine"
LICENSE_FILE = re.compile("LICEN[CS]E|COPYING|COPYRIGHT|NOTICE", re.IGNORECASE)


def cargo(*arguments):
    return subprocess.check_output(["cargo", *arguments, "--locked", "--quiet"], text=True)


def linked_crates(triple):
    """Each (name, version) that is linked, with those that it uses. The program comes first."""
    tree = cargo("tree", "-p", PROGRAM, "--target", triple, "-e", "normal,no-proc-macro", "--prefix", "depth")
    uses, path = {}, []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        path[int(depth) :] = [(name, version)]
        uses.setdefault(path[-1], set())
        if len(path) > 1:
            uses[path[-2]].add(path[-1])
    return uses


def by_crate(packages):
    return {(package["name"], package["version"]): package for package in packages}


def component(package, sha256):
    purl = PackageURL("cargo", name=package["name"], version=package["version"])
    return Component(
        name=package["name"],
        version=package["version"],
        type=ComponentType.APPLICATION if package["name"] == PROGRAM else ComponentType.LIBRARY,
        bom_ref=str(purl),
        purl=purl,
        licenses=[LicenseExpression(re.sub(r"\s*/\s*", " OR ", package["license"]))],
        hashes=[HashType(alg=HashAlgorithm.SHA_256, content=sha256)] if sha256 else [],
    )


def bill(uses, packages, binary):
    program, *libraries = uses
    digest = hashlib.sha256(binary.read_bytes()).hexdigest()
    locked = by_crate(tomllib.loads(Path("Cargo.lock").read_text())["package"])
    components = {crate: component(packages[crate], locked[crate].get("checksum")) for crate in libraries}
    bom = Bom(components=components.values(), serial_number=uuid.uuid5(uuid.NAMESPACE_OID, digest))
    bom.metadata.timestamp = datetime.fromtimestamp(int(os.environ["SOURCE_DATE_EPOCH"]), UTC)
    bom.metadata.component = components[program] = component(packages[program], digest)
    for crate, used in uses.items():
        bom.register_dependency(components[crate], [components[other] for other in used])
    text = JsonV1Dot5(bom).output_as_string(indent=2)
    if error := JsonStrictValidator(SchemaVersion.V1_5).validate_str(text):
        sys.exit(f"the bill of materials is not valid: {error}")
    return text


def licenses(packages):
    """Each text once, below the crates that have it. Those of C libraries lie deeper in their crates."""
    users = defaultdict(set)
    for package in packages:
        files = sorted(Path(package["manifest_path"]).parent.rglob("*"))
        texts = [file.read_text(errors="replace") for file in files if LICENSE_FILE.match(file.name) and file.is_file()]
        for text in texts or [package["license"]]:
            users[text].add(f"{package['name']} {package['version']}")
    return "".join(f"==== {', '.join(sorted(crates))}\n\n{text}\n\n" for text, crates in users.items())


def main(triple, binary, bom_file, licenses_file):
    uses = linked_crates(triple)
    packages = by_crate(json.loads(cargo("metadata", "--format-version=1", "--filter-platform", triple))["packages"])
    Path(bom_file).write_text(bill(uses, packages, Path(binary)))
    Path(licenses_file).write_text(licenses(packages[crate] for crate in sorted(uses) if packages[crate]["source"]))


if __name__ == "__main__":
    main(*sys.argv[1:])
