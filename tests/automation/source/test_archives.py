"""Every way of uploading a folder gives the same function, or is rejected."""

import bz2
import contextlib
import gzip
import io
import lzma
import struct
import tarfile
import unicodedata
import zipfile
import zlib
from tarfile import CHRTYPE, DIRTYPE, FIFOTYPE, LNKTYPE, SYMTYPE

from hypothesis import given
from hypothesis import strategies as st

from automation.errors import InvalidEvent
from automation.source import archives, ignored_files, upload_notes
from automation.source.code import in_memory
from automation.source.limits import SourceLimits
from tests.automation.conftest import CODE
from tests.automation.source.projects import PY, code, context
from tests.automation.tables import cases, expect_error

SCRIPT, PLAIN_SCRIPT = PROGRAMS = b"#!/bin/sh\necho hello\n", b"echo its first line does not say by what\n"
"""Files that are executable on the source disk."""
DEFAULT_LIMITS, SMALL = SourceLimits(), SourceLimits(files=3, file_bytes=100, total_bytes=150)


def tar(files, mode=0o644, kind="w:gz"):
    """Pack contents by name; a pair is a member of another type, with the name that it leads to."""
    with tarfile.open(fileobj=(raw := io.BytesIO()), mode=kind) as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            if isinstance(data, tuple):
                (member.type, member.linkname), data = data, b""
            member.size, member.mode = len(data), 0o755 if data in PROGRAMS else mode
            archive.addfile(member, io.BytesIO(data))
    return raw.getvalue()


class UnflaggedUtf8Entry(zipfile.ZipInfo):
    """An entry whose name is in UTF-8 without the flag that says so."""

    def _encodeFilenameFlags(self):
        return self.filename.encode(), self.flag_bits


def zipped(files, windows=False, separator="/", entry=zipfile.ZipInfo):
    with zipfile.ZipFile(raw := io.BytesIO(), "w") as archive:
        for name, data in files.items():
            info, mode = entry(name.replace("/", separator)), 0o100755 if data in PROGRAMS else 0o100644
            if isinstance(data, tuple):
                mode, data = 0o120777, data[1]
            info.create_system, info.external_attr = (0, 0x20) if windows else (3, mode << 16)
            archive.writestr(info, data, zipfile.ZIP_DEFLATED)
    return raw.getvalue()


def below(folder, files):
    return {f"{folder}/{name}": data for name, data in files.items()}


def decomposed(files):
    return {unicodedata.normalize("NFD", name): data for name, data in files.items()}


def opened(data, limits=DEFAULT_LIMITS, handler=""):
    return archives.open_source(in_memory({"parser": data}), limits, handler)


def unpacked(*archive):
    with opened(*archive) as extracted:
        return {
            path: b"".join(pieces) for path, pieces in zip(sorted(extracted), extracted.stream(), strict=True)
        }


ODD = ("texts/Grüße.txt", "Q&A #1 - don't delete!.txt", "prices~2024.csv", "vendor/modules.txt")
HIDDEN = (".env.example", ".npmrc", ".python-version", ".yarn/releases/yarn.cjs")
PARSER = {"parser.py": CODE, "bin/hello": SCRIPT, "lib/data.bin": bytes(range(256)) * 4200}
PARSER |= dict.fromkeys((*ODD, *HIDDEN), b"1")
LEFTOVERS = """.DS_Store lib/.DS_Store Thumbs.db lib/Desktop.ini .parser.py.swp parser.py~ ~$prices.xlsx
    .git/config .idea/workspace.xml .vscode/settings.json lib/__pycache__/prices.cpython-312.pyc
    .ruff_cache/CACHEDIR.TAG tsconfig.tsbuildinfo dist/.tsbuildinfo .venv/pyvenv.cfg .venv/bin/activate
    tools/env/pyvenv.cfg tools/env/lib/six.py"""
WITH_LEFTOVERS = PARSER | dict.fromkeys(LEFTOVERS.split(), b"1")
SHOP, MAC = below("shop", WITH_LEFTOVERS), {"__MACOSX/shop/._parser.py": b"1", "__MACOSX/._shop": b"1"}


@cases(
    macos_finder=lambda: zipped(decomposed(SHOP) | MAC, entry=UnflaggedUtf8Entry),
    macos_tar=lambda: tar({"./._shop": b"1", **decomposed(below(".", SHOP))}),
    windows_explorer=lambda: zipped(SHOP, windows=True),
    powershell=lambda: zipped(WITH_LEFTOVERS, windows=True, separator="\\"),
    a_disk_without_modes=lambda: tar(SHOP, mode=0o777),
    tar_of_dot=lambda: tar(below(".", WITH_LEFTOVERS)),
    compressed_again=lambda: zipped(below("shop", SHOP)),
    beside_a_readme=lambda: zipped(SHOP | {"README.md": b"1"}),
    zip_in_a_zip=lambda: zipped({"out/code.zip": zipped(SHOP), "README.md": b"1"}),
    linux_zip=lambda: zipped({"shop/": b"", **SHOP}),
    beside_a_leftover=lambda: tar(SHOP | {".DS_Store": b"1"}, kind="w"),
    a_link_among_leftovers=lambda: tar(SHOP | {"shop/.venv/bin/python": (SYMTYPE, "/usr/bin/python3")}),
)
def test_archive_equals_folder_in_bucket(pack):
    folder = ignored_files.select_source_files(in_memory(WITH_LEFTOVERS))
    with opened(pack()) as extracted:
        assert dict(extracted) == folder == PARSER
        assert context(extracted).content_hash == context(folder).content_hash


@cases(tar, zipped)
def test_an_archive_keeps_executable_files(pack):
    files = {"parser.py": b"x", "tool": PLAIN_SCRIPT}
    with opened(pack(files)) as extracted:
        assert {path for path, member in extracted.members.items() if member.executable} == {"tool"}
        assert context(extracted).content_hash != context(files).content_hash


ONE = {"parser.py": b"x"}
LINKS = {"a/s": (SYMTYPE, "../parser.py"), "hard": (LNKTYPE, "parser.py"), "twice": (SYMTYPE, "a/s")}


@cases(
    a_source_file=({"parser": CODE}, {"parser": CODE}),
    among_several=(ONE | {"data.zip": zipped(ONE)}, ONE | {"data.zip": zipped(ONE)}),
    beside_a_leftover=({"parser.tar.gz": tar(ONE), ".DS_Store": b"1"}, ONE),
    links=({"parser": tar(ONE | LINKS)}, ONE | dict.fromkeys(LINKS, b"x")),
)
def test_sole_archive_is_extracted(files, expected):
    with archives.open_source(
        ignored_files.select_source_files(in_memory(files)), DEFAULT_LIMITS
    ) as extracted:
        assert dict(extracted) == expected


@cases(
    ("main.py", "from shop.prices import tea", "", True),
    ("main.py", "import shop.prices", "", True),
    ("main.py", "from .prices import tea", "", True),
    ("main.py", "from prices import tea", "", False),
    ("shop.py", "import shop", "", False),
    ("main.py", '"""\nimport shop\n"""', "", False),
    ("main.py", "try:\n    from .prices import tea\nexcept ImportError: ...", "", False),
    ("main.py", "", "shop.main.handler", True),
    ("main.py", "", "main.handler", False),
    ("index.js", "exports.handler = 1", "shop/index.handler", True),
)
def test_top_folder_is_kept_when_imported(file, text, handler, stays):
    files = {"__init__.py": b"", "prices.py": b"tea = 3\n", file: f"{text}\n{PY}".encode()}
    assert unpacked(tar(below("shop", files)), DEFAULT_LIMITS, handler) == (
        below("shop", files) if stays else files
    )


@cases(
    ('{"dependencies": {"ms": "2.1.3"}}', "", False),
    ('{"devDependencies": {"prettier": "3"}}', "", False),
    ('{"type": "commonjs"}', "", True),
    ("{", "", True),
    (None, "", True),
    ('{"workspaces": ["lib"]}', "lib/", False),
    ('{"dependencies": {"ms": "2"}}', "lib/", True),
)
def test_node_modules_stay_unless_installed(package, folder, stay):
    module = f"{folder}node_modules/ms/index.js"
    files = {"parser.js": "1", "package.json": package, "lib/package.json": "{}", module: "1"}
    assert (module in ignored_files.select_source_files(code(files))) is stay


def many(count, content=b""):
    return {f"f{number}": content for number in range(count)}


def encrypted(data):
    flags = data.index(b"PK\x01\x02") + 8
    return data[:flags] + b"\x01" + data[flags + 1 :]


@cases(
    bzip2=(bz2.compress(tar(ONE, kind="w")), "use zip, or create a tar archive with `tar czf`"),
    xz=(lzma.compress(tar(ONE, kind="w")), "use zip, or create a tar archive with `tar czf`"),
    absolute_link=(tar(ONE | {"a": (SYMTYPE, "/etc/passwd")}), "which is outside the directory"),
    link_upwards=(tar(ONE | {"a/b": (SYMTYPE, "../../x")}), "which is outside the directory"),
    hard_link=(tar(ONE | {"a": (LNKTYPE, "../x")}), "which is outside the directory"),
    dangling_link=(tar(ONE | {"a": (SYMTYPE, "none")}), "which is not a file in the archive"),
    circle=(tar(ONE | {"a": (SYMTYPE, "a")}), "is a circular link; remove it from the archive"),
    absolute_link_in_a_zip=(zipped(ONE | {"a": (SYMTYPE, "/parser.py")}), "which is outside the directory"),
    link_out_of_a_zip=(zipped(ONE | {"a": (SYMTYPE, "../parser.py")}), "which is outside the directory"),
    circle_in_a_zip=(zipped(ONE | {"a": (SYMTYPE, "a")}), "is a circular link"),
    link_to_own_folder=(zipped(ONE | {"a/b": (SYMTYPE, ".")}), "which is not a file in the archive"),
    many_by_linked_folders=(zipped(below("a", many(3)) | many(3, (SYMTYPE, "a"))), "with its linked folders"),
    big_in_a_nested_zip=(tar({"a.tgz": gzip.compress(bytes(30_000))}), "extracted archive exceeds the limit"),
    long_name_of_a_link=(tar(ONE | {"a/b": b"", "x" * 2000: (SYMTYPE, "a")}), "has a path of 2000 bytes"),
    long_name_behind_a_link=(tar({"a/" + "x" * 2000: b"", "b": (SYMTYPE, "a")}), "has a path of 2002 bytes"),
    many_links=(zipped(ONE | below(".git", many(16, (SYMTYPE, "a")))), "exceeds the limit of 15 links"),
    empty_zip=(zipped({}), "contains no files"),
    device=(tar(ONE | {"a": (CHRTYPE, "")}), "a device or a pipe"),
    pipe=(tar(ONE | {"a": (FIFOTYPE, "")}), "a device or a pipe"),
    big_file=(tar(many(1, bytes(101))), "f0 has 101 bytes"),
    big_file_of_a_zip=(zipped(many(1, bytes(101))), "f0 has 101 bytes"),
    big_in_all=(tar(many(3, bytes(60))), "180 bytes in total"),
    big_by_links=(tar({"a": bytes(60), **many(2, (LNKTYPE, "a"))}), "180 bytes in total"),
    many_files=(tar(many(4)), "4 files; the limit is 3"),
    many_members=(tar(many(16)), "exceeds the limit of 15 entries"),
    bomb=(gzip.compress(tar(many(1, bytes(1_000_000)), kind="w")), "extracted archive exceeds the limit"),
    big_directory=(zipped(below("d" * 200, many(30))), "directory is too large"),
    empty=(tar({"a": (DIRTYPE, "")}), "contains no files"),
    wrong_size=(
        zipped({"a": b"x" * 1000}).replace(b"\xe8\x03\0\0", b"\x0a\0\0\0"),
        "cannot read the archive",
    ),
    encrypted=(encrypted(zipped(ONE)), "encrypted"),
    two_unicode_forms=(tar({"ü": b"1", "u\u0308": b"2"}), "duplicate path 'ü': … delete one"),
)
def test_rejects_unsafe_or_oversized_archive(data, problem):
    with expect_error(problem):
        unpacked(data, SMALL)


@given(st.sampled_from([pack(ONE | {"b": bytes(range(256)) * 99}) for pack in (tar, zipped)]), st.data())
def test_corrupt_archive_is_read_or_rejected(data, draws):
    damaged, offsets = bytearray(data), st.integers(4, len(data) - 1)
    changes = draws.draw(st.dictionaries(offsets, st.integers(0, 255), min_size=1, max_size=4))
    for offset, value in changes.items():
        damaged[offset] = value
    with contextlib.suppress(InvalidEvent):
        unpacked(bytes(damaged[: draws.draw(st.none() | offsets)]))


async def test_builds_archive_unless_path_escapes(world):
    folder, location = (
        await world.send(world.build_start()),
        (world.settings.source_bucket, "global/parser/p1"),
    )
    for pack in (tar, zipped):
        for path in ("../evil.py", "/etc/evil.py", "a/../../evil.py"):
            world.store.objects = {location: pack(ONE | {path: b""})}
            with expect_error("is not allowed"):
                await world.send(world.build_start())
            assert world.contexts() == []
    world.store.objects = {location: tar({"parser.py": CODE})}
    assert (await world.send(world.build_start())).fields["content_hash"] == folder.fields["content_hash"]


@cases(tar, zipped)
def test_links_become_copies(pack):
    files = ONE | {"abi/a.json": b"1", "abi0": b"2"}
    links = {"lib/b.json": (SYMTYPE, "../abi/a.json"), "data": (SYMTYPE, "abi")}
    assert unpacked(pack(below("shop", files | links))) == files | {"lib/b.json": b"1", "data/a.json": b"1"}


def test_zip64_has_the_same_limits(monkeypatch):
    monkeypatch.setattr(zipfile, "ZIP_FILECOUNT_LIMIT", 0)
    assert unpacked(zipped(ONE), SMALL) == ONE
    large = zipped(below("d" * 200, many(30)))
    with expect_error("directory is too large"):
        unpacked(large[:-10] + bytes(4) + large[-6:], SMALL)  # Only the ZIP64 record has the size.


@cases(
    {"handler.py": CODE},
    {"src/handler.py": CODE, "abi.json": b"1"},
    {"shop/main.py": b"from shop import prices\n" + CODE, "shop/prices.py": b""},
)
def test_wrapped_folder_in_a_bucket_keeps_its_layout(files):
    with archives.open_source(in_memory(below("a/b", files) | {"LICENSE": b""}), DEFAULT_LIMITS) as project:
        assert dict(project) == files
        assert project.notes == ("the project is in a/b/, so these files are not deployed: LICENSE",)


def test_packages_of_a_wrapped_project_do_not_count():
    files = {"index.js": b"1", "package.json": b'{"dependencies": {"ms": "2"}}'}
    assert unpacked(zipped(below("a/a", files | below("node_modules", many(5)))), SMALL) == files


@cases(True, False)
def test_name_in_a_code_page_is_decoded_or_reported(has_unicode_path):
    name = "цены.txt"

    class Entry(zipfile.ZipInfo):
        def __init__(self, path):
            super().__init__(path)
            field = struct.pack("<BL", 1, zlib.crc32(path.encode("cp866"))) + path.encode()
            self.extra = (b"up" + struct.pack("<H", len(field)) + field) * has_unicode_path

        def _encodeFilenameFlags(self):
            return self.filename.encode("cp866"), self.flag_bits

    with opened(zipped(ONE | {name: b"1"}, entry=Entry)) as project:
        assert (name in project, "may be garbled" in "".join(project.notes)) == (
            has_unicode_path,
            not has_unicode_path,
        )


def test_notes_name_an_archive_beside_code():
    (note,) = upload_notes.describe_files(code("parser.py code.zip"))
    assert note.startswith("not extracted: code.zip;")


def test_notes_name_files_that_only_windows_reads_correctly():
    (name,) = upload_notes.describe_misread_files(code("index.js Package.json"))
    assert name == "the packages in Package.json are not installed; rename it to package.json"
