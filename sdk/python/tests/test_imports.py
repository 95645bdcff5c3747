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


def test_no_method_hides_a_builtin_that_a_hint_in_its_class_uses() -> None:
    """From Python 3.14, hints are evaluated late, so even a method further down hides it."""
    for file in MODULES.values():
        for owner in (node for node in ast.walk(ast.parse(file.read_bytes())) if type(node) is ast.ClassDef):
            methods = [
                each for each in owner.body if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)
            ]
            hints = [hint for each in methods for hint in (each.args, each.returns) if hint]
            used = {node.id for hint in hints for node in ast.walk(hint) if isinstance(node, ast.Name)}
            assert not used & {each.name for each in methods}, owner.name
