"""Copies of the programs with planted bugs, without the switches and comments that give them away.

Each function writes one program and its ``system.py`` into a new folder.
"""

import ast
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

from application_bugs import BUGS, copy_with
from everyday_defects import DEFECTS, PROGRAMS

BACKUP_STORE = Path(__file__).with_name("backup_store")
SIMPLER_C = {
    r"\(\w+ && NO\)(?=\)| &&)": "NO",
    r"\((\w+) && YES\)": r"\1",
    r"!NO": "YES",
    r"!YES": "NO",
    r" && YES|YES && | \|\| NO|NO \|\| |NO \? \w+ : ": "",
    r"if \(YES( \|\| \w+\(.*?\))?\) ": "",
    r" *for .*\n *if \(.* && NO\) .*\n": "",
    r"if \((.* && )?NO\) .*\n *(else )?": "",
    r" *bool is_forgotten = NO.*\n| && !is_forgotten": "",
    r"(?s)int giving = 1;.*? \|\| YES": "return YES",
}


class Resolved(ast.NodeTransformer):
    """Replaces names by their `values`, and leaves out docstrings and code that cannot run then."""

    def __init__(self, **values: Any) -> None:
        self._values = values

    def visit_Name(self, node: ast.Name) -> ast.expr:
        return ast.Constant(self._values[node.id]) if node.id in self._values else node

    def visit_Expr(self, node: ast.Expr) -> ast.AST | None:
        return None if isinstance(node.value, ast.Constant) else self.generic_visit(node)

    def generic_visit(self, node: ast.AST) -> Any:
        match super().generic_visit(node):
            case ast.Compare(ast.Constant(left), [ast.Eq()], [ast.Constant(right)]):
                return ast.Constant(left == right)
            case ast.UnaryOp(ast.Not(), ast.Constant(value)):
                return ast.Constant(not value)
            case ast.BoolOp(ast.And(), [ast.Constant(True), other]):
                return other
            case ast.BoolOp(ast.Or(), [other, ast.Constant(False)]):
                return other
            case ast.If(ast.Constant(test), yes, no) | ast.IfExp(ast.Constant(test), yes, no):
                return yes if test else no
            case ast.FunctionDef(body=body):
                raises = [
                    at for at, statement in enumerate(body) if isinstance(statement, ast.Raise)
                ]
                del body[min(raises, default=len(body)) + 1 :]
        return node


def resolved(text: str, **values: Any) -> str:
    """Return a Python program with these values, without comments and unused definitions."""
    tree = Resolved(**values).visit(ast.parse(text))
    for statement in reversed([*tree.body]):
        match statement:
            case ast.FunctionDef(name=name) | ast.Assign(targets=[ast.Name(name)]) if values:
                if len(re.findall(rf"\b{name}\b", ast.unparse(tree))) == 1:
                    tree.body.remove(statement)
    return ast.unparse(tree) + "\n"


def example(application: str, bug: str, folder: Path) -> None:
    """One of examples/applications."""
    copy_with(application, BUGS[application][bug], folder)
    for file in folder.glob("*.py"):
        file.write_text(resolved(file.read_text()))


def everyday(name: str, folder: Path) -> None:
    """One of everyday/known. The function of the worker's design is called ``work``."""
    source, defect = PROGRAMS / "known", DEFECTS["known"][name]
    design = defect.option.removeprefix("design=")
    program = "shop.py" if design else "outbox.py"
    text = (source / program).read_text()
    text = re.sub(r'(, design)?, bug(?= = sys)|bug = bug == "yes"\n', "", text)
    text = text.replace(f"def {design.replace('-', '_')}(", "def work(")
    text = text.replace('globals()[design.replace("-", "_")]', "work")
    if design and "def work(" not in text:
        text = text.rpartition("while not stopping:")[0]
    text = re.sub(r"if (redis.call.*) == 1 or ARGV.*\n +(.*)\nend", r"\1\n\2", text)
    text = text.replace("job, bug)", "job)")
    folder.mkdir(parents=True)
    (folder / program).write_text(resolved(text, design=design, bug=True if design else "yes"))
    for copy, original in {"shop_system.py": "shop_system.py", "system.py": defect.system}.items():
        switches = r'(?s)DESIGNS = .*?\)| +options\["\w+"\],| +options = \{.*?\}'
        (folder / copy).write_text(resolved(re.sub(switches, "", (source / original).read_text())))
    if defect.workload:
        shutil.copy(source / defect.workload, folder)


def backup_store(bug: str, folder: Path) -> None:
    """The store in C, built with debug information. `SIMPLER_C` does not cover all its bugs."""
    folder.mkdir(parents=True)
    for file in BACKUP_STORE.glob("*.[ch]"):
        text = re.sub(r"(?s)/\*.*?\*/|#define BUG.*?\n", "", file.read_text())
        text = re.sub(r'BUG\(".*?"\)', "NO", text.replace(f'BUG("{bug}")', "YES"))
        for pattern, simpler in SIMPLER_C.items():
            text = re.sub(pattern, simpler, text)
        (folder / file.name).write_text(text.replace("YES", "true"))
    sources = sorted(folder.glob("*.c"))
    subprocess.run(["cc", "-g", "-D_GNU_SOURCE", "-o", folder / "server", *sources], check=True)
    system = (BACKUP_STORE / "system.py").read_text()
    system = re.sub(r'BUGS = .*|"program": str, "bug": .*?\), ', "", system)
    system = re.sub(r"settings = .*", 'settings = [self.options["checkpoint_every"], "-"]', system)
    system = system.replace('self.options["program"]', 'Path(__file__).with_name("server")')
    (folder / "system.py").write_text(resolved(system))
