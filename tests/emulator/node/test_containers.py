"""Tests a container's variables, volumes, paths, addresses and isolation."""

import json
import os
import socket
import tempfile
from pathlib import Path

import pytest

from local.emulator.apiserver.kinds import CONFIGMAP, SECRET
from local.emulator.images import ImageConfig
from local.emulator.node import closed_connections, confinement
from local.emulator.node.paths import PathMap
from local.emulator.node.pod_addresses import real_port
from tests.emulator.node.harness import NS, python, running_node, shell
from tests.support.waiting import eventually_async

PRINT_CONTEXT = (
    "import os, sys\nprint(os.getcwd(), *sys.argv[1:], os.environ['DATA'], os.path.isfile(sys.argv[1]))"
)
LISTEN = """
import os, socket
server = socket.create_server((os.environ["HOST"] if "{}" == "httpGet" else "", int(os.environ["PORT"])))
while True:
    with server.accept()[0] as client:
        client.recv(999) and client.send(b"HTTP/1.1 200 OK\\r\\n\\r\\n")
"""


def field(path):
    return {"fieldRef": {"fieldPath": path}}


async def test_env_comes_only_from_pod_spec(world):
    world.make(CONFIGMAP, "settings", data={"level": "debug", "color": "blue"})
    world.make(SECRET, "keys", stringData={"access": "s3cret"})
    cases = {
        "NAME": (field("metadata.name"), "informed"),
        "SPACE": (field("metadata.namespace"), NS),
        "TP": (field("metadata.labels['tp']"), "acme"),
        "NOTE": (field("metadata.annotations['note.x/y']"), "n"),
        "LEVEL": ({"configMapKeyRef": {"name": "settings", "key": "level"}}, "debug"),
        "ACCESS": ({"secretKeyRef": {"name": "keys", "key": "access"}}, "s3cret"),
        "GREETING": ("$(NAME) $(SPACE) $(UNKNOWN) $$(NAME) $(", "informed lambda $(UNKNOWN) $(NAME) $("),
        "DOLLARS": ("$$$(TP) $TP $() $", "$acme $TP $() $"),
        "EMPTY": ("", ""),
        "OF_EMPTY": ("a$(EMPTY)", "a"),
        "color": ("red", "red"),
    }
    variables = {name: source for name, (source, _) in cases.items()}
    variables |= {"IP": field("status.podIP"), "UID": field("metadata.uid")}
    variables["MAYBE"] = {"secretKeyRef": {"name": "no", "key": "no", "optional": True}}
    env_from = [{"configMapRef": {"name": "settings"}}, {"secretRef": {"name": "keys"}, "prefix": "KEY_"}]
    metadata = {"labels": {"tp": "acme"}, "annotations": {"note.x/y": "n"}}
    container = shell("", "main", variables, command=["env"], envFrom=env_from)
    pod = world.run(container, name="informed", metadata=metadata)

    env = dict(line.split("=", 1) for line in (await pod.output()).splitlines())
    assert all(env.pop(name).startswith(str(world.folder)) for name in ("PATH", "HOME", "TMPDIR"))
    assert env.pop("IP") == env.pop("HOST") == pod["podIP"]
    assert env.pop("UID") == pod.get()["metadata"]["uid"]
    assert env == {name: value for name, (_, value) in cases.items()} | {
        "level": "debug",
        "KEY_access": "s3cret",
        "FROM_IMAGE": "yes",
        "HOSTNAME": "informed",
        "KNATIVE_LAMBDA_POD": "informed",
        "LANG": "C.UTF-8",
        "AWS_EC2_METADATA_DISABLED": "true",
        "NO_PROXY": "localhost,.localhost,127.0.0.1,127.0.0.0/8,::1",
        "KUBERNETES_API_URL": "http://api:8001",
        "KUBERNETES_SERVICE_HOST": "api",
        "KUBERNETES_SERVICE_PORT": "8001",
    }


async def test_pod_waits_for_volume_and_image(world):
    container = shell("cat /late/k", mounts={"late": "/late"}, image="absent:1")
    pod = world.run(container, volumes={"late": {"configMap": {"name": "late"}}})
    await eventually_async(lambda: "FailedMount" in pod.events())
    assert pod["main.state.waiting.reason"] == "ContainerCreating"
    world.make(CONFIGMAP, "late", data={"k": "here"})
    for reason in ("ErrImagePull", "ImagePullBackOff"):
        await pod.wait_for_field("main.state.waiting.reason", reason)
        assert "absent:1" in pod["main.state.waiting.message"]
    world.images.register_builtin("absent:1", ImageConfig())
    assert await pod.output() == "here"


async def test_container_waits_for_env_source(world):
    pod = world.run(shell("echo $K", variables={"K": {"secretKeyRef": {"name": "late", "key": "k"}}}))
    await pod.wait_for_field("main.state.waiting.message", 'secret "late" not found')
    assert pod["main.state.waiting.reason"] == "CreateContainerConfigError"
    secret = world.make(SECRET, "late", stringData={"other": "x"})
    await pod.wait_for_field("main.state.waiting.message", "couldn't find key k in Secret lambda/late")
    secret.patch(stringData={"k": "here"})
    assert await pod.output() == "here\n"


async def test_image_provides_command_workdir_and_env(world):
    image = world.image("app:1", PRINT_CONTEXT, cmd=("default",), env={"DATA": "/app/main.py:/x"})
    plain = world.run({"name": "main", "image": "app:1"})
    with_args = world.run({"name": "main", "image": "app:1", "args": ["/app/main.py", "s3://b/app"]})

    assert await plain.output() == "/app default /app/main.py:/x False\n"
    assert await with_args.output() == "/app /app/main.py s3://b/app /app/main.py:/x True\n"
    assert all(f" {image.rootfs}/app/main.py:/x " in log.read_text() for log in world.folder.rglob("0.log"))
    assert plain["main.imageID"] == image.digest


async def test_volumes_contain_their_sources(world):
    world.make(CONFIGMAP, "settings", data={"a": "1", "b": "2"})
    world.make(SECRET, "keys", stringData={"k": "v"})
    volumes = {
        "settings": {"configMap": {"name": "settings", "items": [{"key": "b", "path": "sub/b"}]}},
        "keys": {"secret": {"secretName": "keys"}},
        "none": {"configMap": {"name": "absent", "optional": True}},
        "me": {"downwardAPI": {"items": [{"path": "labels", **field("metadata.labels")}]}},
    }
    script = "cd /mnt/settings && find . -type f; cat sub/b /mnt/keys/k /mnt/me/labels; ls /mnt/none"
    container = shell(script, mounts={name: f"/mnt/{name}" for name in volumes})
    pod = world.run(container, volumes=volumes, metadata={"labels": {"x": "y"}})
    assert await pod.output() == './sub/b\n2vx="y"'


async def test_token_is_scoped_to_mount_and_pod(world):
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": 3600}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [{"path": "namespace", **field("metadata.namespace")}]}},
    ]
    mounted = shell("ls /api; cat $FILE", "main", {"FILE": "/api/token"}, {"api": "/api"})
    blind = shell("echo $FILE; env | grep volumes; true", "blind", {"FILE": "/api/token"})
    pod = world.run(mounted, blind, volumes={"api": {"projected": {"sources": sources}}})

    *files, token = (await pod.output("main")).split()
    assert (files, await pod.log("blind")) == (["ca.crt", "namespace", "token"], "/api/token\n")
    assert world.tokens.authenticate(token).name == f"system:serviceaccount:{NS}:default"
    await pod.delete()
    assert world.tokens.authenticate(token) is None


async def test_only_volumes_survive_container_restart(world):
    script = "ls $HOME; test -e $TMPDIR/seen && exit; touch $TMPDIR/seen $HOME/seen; exit 1"
    for _ in range(2):
        pod = world.run(shell(script, mounts={"v": "/tmp"}), volumes={"v": {}}, restartPolicy="OnFailure")
        assert (await pod.output(), pod["main.restartCount"]) == ("", 1)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("--digest-file=/work/log", "--digest-file=/real/log"),
        ("/work /work/ /work/deep/x", "/real /real/ /deeper/x"),
        ("/work:/usr/bin", "/real:/usr/bin"),
        ('{"dir": "/work/x"}', '{"dir": "/real/x"}'),
        ("cat /work/a >/work/b tar:///work/x", "cat /real/a >/real/b tar:///real/x"),
        ("/works/x http://host/work s3://work name/work / //a /.. /a:=/", None),
        ("no path", None),
    ],
)
def test_translates_only_volume_paths(text, expected):
    paths = PathMap({"/work": Path("/real"), "/work/deep": Path("/deeper")}, Path("/nowhere"))
    assert paths.translate(text) == (expected or text)


def test_keeps_host_paths_of_image(tmp_path):
    (tmp_path / "bin").mkdir()
    paths = PathMap({str(tmp_path): Path("/real")}, Path("/nowhere"))
    text = f"{tmp_path}/bin:{tmp_path}/no:{tmp_path}"
    assert paths.translate_image(text) == f"{tmp_path}/bin:/real/no:/real"
    assert paths.translate(text) == "/real/bin:/real/no:/real"


async def test_container_is_isolated_and_unprivileged(world):
    bare = world.run(shell("python -c 'import aiohttp'; grep NoNewPrivs /proc/self/status"))
    batch, web = (
        world.run(shell("echo; exec sleep 600"), restartPolicy=policy) for policy in ("Never", "Always")
    )
    assert (await bare.output()).endswith("No module named 'aiohttp'\nNoNewPrivs:\t1\n")
    assert await batch.first_line() == await web.first_line() == ""
    assert os.getpriority(os.PRIO_PROCESS, batch.pid) > os.getpriority(os.PRIO_PROCESS, web.pid)


@pytest.mark.skipif(not confinement.is_supported(), reason="needs Landlock of Linux 5.19 or newer")
@pytest.mark.parametrize(("is_read_only", "written"), [(False, "yes"), (True, "no")])
async def test_read_only_container_writes_only_to_volumes(is_read_only, written):
    write = "f=$(mktemp -p $folder 2>&-) && mv $f $f.moved && rm $f.moved && echo yes || echo no"
    script = f"for folder in . /data $HOME $TMPDIR /tmp; do {write}; done"
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:  # everything under /tmp is writable
        async with running_node(Path(folder)) as world:
            world.image("app:1", "")
            context = {"readOnlyRootFilesystem": is_read_only}
            container = shell(script, mounts={"v": "/data"}, image="app:1", securityContext=context)
            output = await world.run(container, volumes={"v": {"emptyDir": {}}}).output()
    assert output.split() == [written, "yes", "yes", "yes", "yes"]


@pytest.mark.parametrize(
    ("own", "probe", "taken"),
    [(False, "httpGet", False), (True, "httpGet", True), (True, "tcpSocket", False)],
)
async def test_ports_are_remapped_on_conflict(tmp_path, own, probe, taken):
    with socket.create_server(("", 0)) as listener:
        port = listener.getsockname()[1] if taken else 8080
        readiness = {probe: {"port": port}, "periodSeconds": 3600}
        more = {"ports": [{"containerPort": port}], "readinessProbe": readiness}
        async with running_node(tmp_path, own_addresses=own) as world:
            container = python(LISTEN.format(probe), variables={"PORT": str(port)}, **more)
            pods = [world.run(container), world.run(container)]
            await eventually_async(lambda: all(pod["main.ready"] for pod in pods))
            assert port not in {real_port(pod.get(), port) for pod in pods}
            assert (pods[0]["podIP"] == pods[1]["podIP"] == "127.0.0.1") is not own


async def test_warns_of_connection_that_cluster_blocks(world, monkeypatch):
    monkeypatch.setattr(closed_connections, "_INITIAL_POLL_SECONDS", 0.02)  # real time: it watches a process
    with socket.create_server(("127.0.0.1", 0)) as broker, socket.create_server(("127.0.0.1", 0)) as database:
        allowed, closed = broker.getsockname(), database.getsockname()
        script = (
            "from socket import create_connection; from time import sleep\n"
            f"alone = create_connection({allowed}); sleep(0.15); create_connection({closed}).recv(1)"
        )
        container = python(script, variables={"BROKER_URL": f"http://127.0.0.1:{allowed[1]}/broker"})
        pod = world.run(container, metadata={"labels": {"serving.knative.dev/revision": "hello-00001"}})
        warning = json.loads(await pod.first_line())
    assert warning["level"] == "warning"
    assert f"would block the connection to 127.0.0.1:{closed[1]}:" in warning["message"]
