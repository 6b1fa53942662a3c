"""MkDocs hooks that make the site complete without the repository.

Pages link to examples and source files by relative paths, which work in the repository. For the site, each
linked file outside docs/ becomes a page, and the README becomes the start page.
"""

import os
import re
import textwrap
from pathlib import Path

from mkdocs.structure.files import File

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
_LINK_OR_CODE = re.compile(r"^```.*?^```|(?<=\]\()(?P<path>[\w./-]+)(?=[#)])", re.DOTALL | re.MULTILINE)
_LIST_ITEM_OR_CODE = re.compile(r"(?m)^```(?s:.*?)^```|^(?P<first>(?:-|\d+\.) .*\n)(?P<rest>(?:\n*  .*\n)+)")
_HIDDEN = (".", "__pycache__", "node_modules", "venv")
_NOT_SEARCHED = "---\nsearch: {exclude: true}\n---\n"


def on_files(files, config):
    sources = [
        ROOT / "README.md",
        *(Path(file.abs_src_path).resolve() for file in files.documentation_pages()),
    ]
    for source in sources:  # The list grows with each file that a page links to.
        text, uri = _rewrite_links(source, sources), _find_uri(source)
        if original := files.get_file_from_path(uri):
            files.remove(original)
        files.append(File.generated(config, uri, content=text))
    return files


def on_page_markdown(markdown, **_):
    """Indent the content of list items by four spaces, which Python-Markdown needs and GitHub does not."""

    def indent(match):
        if not match["first"]:
            return match[0]
        rest = textwrap.indent(textwrap.dedent(match["rest"]), "    ")
        return match["first"] + rest + ("\n" if "" in rest.splitlines() else "")

    return _LIST_ITEM_OR_CODE.sub(indent, markdown)


def _rewrite_links(source, sources):
    def rewrite(match):
        if not match["path"]:
            return match[0]
        target = ((source if source.is_dir() else source.parent) / match["path"]).resolve()
        if not target.exists():
            return match[0]  # MkDocs reports it.
        if not (target in sources or target.is_relative_to(DOCS)):
            sources.append(target)
        return os.path.relpath(_find_uri(target), Path(_find_uri(source)).parent)

    return _LINK_OR_CODE.sub(rewrite, _read_as_markdown(source))


def _find_uri(path):
    if path.is_relative_to(DOCS):
        return str(path.relative_to(DOCS))
    name = str(path.relative_to(ROOT)).removesuffix(".md").replace("README", "readme")
    return "index.md" if name == "readme" else f"repository/{name.lstrip('.')}.md"


def _read_as_markdown(path):
    heading = f"{_NOT_SEARCHED}# `{path.relative_to(ROOT)}`\n\n"
    if path.is_dir():
        return heading + _list_files(path)
    if path.suffix != ".md":
        return f"{heading}````{path.suffix[1:]}\n{path.read_text()}\n````\n"
    is_example = path.parent.parent == ROOT / "examples"
    return path.read_text() + (f"\n## Files\n\n{_list_files(path.parent)}" if is_example else "")


def _list_files(folder):
    names = sorted(path.name for path in folder.iterdir() if not path.name.startswith(_HIDDEN))
    return "".join(f"- [`{name}`]({name})\n" for name in names)
