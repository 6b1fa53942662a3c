import tempfile
from pathlib import Path

import pytest

from emulator.images import ImageConfig
from emulator.node import confinement
from tests.emulator.node.world import FAST, python, running_node


@pytest.mark.skipif(not confinement.is_supported(), reason="needs Landlock of Linux 5.19 or newer")
async def test_a_read_only_container_writes_to_its_volumes_and_to_tmp_alone() -> None:
    script = (
        "import os, pathlib, shutil, tempfile\n"
        "def can_write(folder):\n"
        "    probe = pathlib.Path(folder, f'probe-{os.getpid()}')\n"
        "    try: probe.write_text('')\n"
        "    except PermissionError: return False\n"
        "    (probe.rename(probe.with_suffix('.moved'))).unlink()\n"
        "    return True\n"
        "print(*map(can_write, ('.', os.environ['DATA'], os.environ['HOME'], os.environ['TMPDIR'], '/tmp')))"
    )
    mount = {"name": "v", "mountPath": "/data"}
    more = {"volumeMounts": [mount], "env": [{"name": "DATA", "value": "/data"}]}
    # Below /tmp all could be written.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as place:
        (rootfs := Path(place, "rootfs")).joinpath("app").mkdir(parents=True)
        async with running_node(Path(place), FAST) as world:
            world.images.tag("app:1", world.images.add(rootfs, ImageConfig(workdir="/app")))
            for name, context in (("usual", {}), ("read-only", {"readOnlyRootFilesystem": True})):
                container = python(script, securityContext=context, **more) | {"image": "app:1"}
                world.run(name, container, volumes=[{"name": "v", "emptyDir": {}}])
                await world.phase(name, "Succeeded")

            assert await world.log("usual") == "True True True True True\n"
            assert await world.log("read-only") == "False True True True True\n"
