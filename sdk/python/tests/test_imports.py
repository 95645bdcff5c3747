import ast
from collections.abc import Iterator
from graphlib import TopologicalSorter
from pathlib import Path

PACKAGE = Path(__file__).parents[1] / "src/millrace"


def imports_of(file: Path) -> Iterator[str]:
    """Includes the imports in functions and under `TYPE_CHECKING`."""
    for node in ast.walk(ast.parse(file.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            parents = file.relative_to(PACKAGE.parent).parts[: -node.level]
            base = ".".join([*parents, *filter(None, [node.module])])
            for alias in node.names:
                yield f"{base}.{alias.name}" if f"{base}.{alias.name}" in MODULES else base


MODULES = {
    ".".join(file.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(".__init__"): file
    for file in PACKAGE.rglob("*.py")
}


def test_no_modules_import_each_other_in_a_circle() -> None:
    graph = {name: set(imports_of(file)) for name, file in MODULES.items()}
    assert "millrace._client" in graph["millrace"]
    TopologicalSorter(graph).prepare()
