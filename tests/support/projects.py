"""Typical projects and their responses, for the local builder and for cluster builds.

They are self-contained, so builds need nothing from a registry except pip.
"""

from dataclasses import dataclass, field
from typing import Any


@dataclass(frozen=True)
class Project:
    """Files by path, the invocation's payload and the expected response."""

    files: dict[str, str]
    answer: Any
    data: Any = field(default_factory=dict)


BACKEND = """
import os, zipfile

def build_editable(folder, config_settings=None, metadata_directory=None):
    head = "shop-1.0.dist-info/"
    files = {
        "shop.pth": os.path.abspath("src"),
        head + "METADATA": "Metadata-Version: 2.1\\nName: shop\\nVersion: 1.0\\n",
        head + "WHEEL": "Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\nTag: py3-none-any",
        head + "entry_points.txt": "[console_scripts]\\nshop = shop.sums:main",
        head + "RECORD": "",
    }
    with zipfile.ZipFile(f"{folder}/shop-1.0-py3-none-any.whl", "w") as wheel:
        for name, text in files.items():
            wheel.writestr(name, text)
    return "shop-1.0-py3-none-any.whl"
"""
SHOP = {
    "shop/pyproject.toml": '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
    "shop/backend.py": BACKEND,
    "shop/src/shop/sums.py": "def total(numbers):\n    return sum(numbers)\n\n"
    "def main():\n    print(total([1, 2]))\n",
}
PROJECTS = {
    "a file beside the code": Project(
        {
            "parser.py": "def handler(event):\n    return open('prices.csv').read()\n",
            "prices.csv": "tea,3\n",
        },
        "tea,3\n",
    ),
    "a cache at home": Project(
        {
            "parser.py": "import pathlib, tempfile\n\ndef handler(event):\n"
            "    with tempfile.TemporaryDirectory(dir=pathlib.Path.home()) as cache:\n"
            "        return pathlib.Path(cache, 'prices').write_text('tea')\n",
        },
        3,
    ),
    "an editable package with a command": Project(
        {
            **SHOP,
            "requirements.txt": "-e ./shop\n",
            "parser.py": "import subprocess, sys\nfrom shop.sums import total\n\ndef handler(event):\n"
            "    commands = ['shop'], [sys.executable, '-c', 'import shop.sums as s; s.main()']\n"
            "    return [total([3]), *(int(subprocess.check_output(each)) for each in commands)]\n",
        },
        [3, 3, 3],
    ),
    "a folder of a monorepo, with a package beside it": Project(
        {
            **SHOP,
            ".funcfolder": "apps/orders\n",
            "apps/orders/requirements.txt": "-e ../../shop\n",
            "apps/orders/parser.py": "from shop.sums import total\nfrom prices import tea\n\n"
            "def handler(event):\n    return total([tea(), 1])\n",
            "apps/orders/prices.py": "def tea():\n    return int(open('tea.txt').read())\n",
            "apps/orders/tea.txt": "3",
        },
        4,
    ),
    "a folder of a monorepo in JavaScript": Project(
        {
            ".funcfolder": "apps/orders\n",
            "apps/orders/index.js": "const { total } = require('../../libs/sums');\n"
            "exports.handler = () => total([Number(require('fs').readFileSync('tea.txt')), 1]);\n",
            "apps/orders/tea.txt": "3",
            "libs/sums.js": "exports.total = (numbers) => numbers.reduce((a, b) => a + b, 0);\n",
        },
        4,
    ),
    "a module of a monorepo in Go": Project(
        {
            ".funcfolder": "apps/orders\n",
            "go.work": "go 1.24\n\nuse (\n\t./apps/orders\n\t./libs/sums\n)\n",
            "apps/orders/go.mod": "module example.com/orders\n\ngo 1.24\n",
            "apps/orders/parser.go": 'package orders\n\nimport (\n\t"os"\n\n\t"example.com/sums"\n)\n\n'
            "func Handler(map[string]any) (any, error) {\n"
            '\ttea, err := os.ReadFile("tea.txt")\n\treturn sums.Total(len(tea), 1), err\n}\n',
            "apps/orders/tea.txt": "tea",
            "libs/sums/go.mod": "module example.com/sums\n\ngo 1.24\n",
            "libs/sums/sums.go": "package sums\n\nfunc Total(a, b int) int { return a + b }\n",
        },
        4,
    ),
    "a module called wrapper": Project(
        {
            "parser.py": "from wrapper import shorten\n\ndef handler(event):\n    return shorten('short')\n",
            "wrapper.py": "def shorten(text):\n    return text[:3]\n",
        },
        "sho",
    ),
    "a package under src, and tests": Project(
        {
            "src/orders/__init__.py": "",
            "src/orders/main.py": "from .sums import total\n\ndef handler(event):\n    return total(event)\n",
            "src/orders/sums.py": "def total(numbers):\n    return sum(numbers)\n",
            "test_orders.py": "import orders\n",
            "pyproject.toml": '[project]\nname = "orders"\nversion = "1.0"\n',
        },
        6,
        data=[1, 2, 3],
    ),
    "a script under src that package.json names, with a file": Project(
        {
            "package.json": '{"main": "src/app.js", "type": "module", '
            '"imports": {"#lib/*": "./src/lib/*.js"}}',
            "src/app.js": "import { readFileSync } from 'node:fs';\nimport { total } from '#lib/sums';\n"
            "export const handler = (event) => [total(event), readFileSync('prices.csv', 'utf8')];\n",
            "src/lib/sums.js": "export const total = (numbers) => numbers.reduce((a, b) => a + b, 0);\n",
            "prices.csv": "tea,3\n",
        },
        [6, "tea,3\n"],
        data=[1, 2, 3],
    ),
    "a Go module with a package and a file": Project(
        {
            "go.mod": "module example.com/orders\n\ngo 1.24\n",
            "parser.go": 'package orders\n\nimport (\n\t"os"\n\n\t"example.com/orders/sums"\n)\n\n'
            "func Handler(numbers []int) (any, error) {\n"
            '\tprices, err := os.ReadFile("prices.csv")\n'
            "\treturn []any{sums.Total(numbers), string(prices)}, err\n}\n",
            "sums/sums.go": "package sums\n\nfunc Total(numbers []int) (total int) {\n"
            "\tfor _, number := range numbers {\n\t\ttotal += number\n\t}\n\treturn\n}\n",
            "prices.csv": "tea,3\n",
        },
        [6, "tea,3\n"],
        data=[1, 2, 3],
    ),
}
