"""Changes the machine's network and kernel settings for the node, and reverts the changes."""

import json
import shutil
from pathlib import Path

from tests.infrastructure.commands import run, succeeds
from tests.infrastructure.layout import BRIDGE, CLUSTER_CIDR, HOST_IP, POD_CIDR, SERVICE_CIDR, Layout
from tests.infrastructure.processes import read_boot_id

_RULE_COMMENT = "kube-testcluster"
_SYSCTLS = (
    "kernel/keys/root_maxbytes",
    "kernel/keys/root_maxkeys",
    "kernel/panic",
    "kernel/panic_on_oops",
    "net/ipv4/conf/all/route_localnet",
    "net/ipv4/ip_forward",
    "net/netfilter/nf_conntrack_tcp_timeout_close_wait",
    "net/netfilter/nf_conntrack_tcp_timeout_established",
    "vm/overcommit_memory",
    "vm/panic_on_oom",
)
"""The kubelet, kube-proxy and the bridge plugin change these settings."""


def configure(layout: Layout) -> None:
    """Record the current settings, then add the node's address and firewall rules."""
    if not _record_file(layout).exists():
        files = [Path("/proc/sys", name) for name in _SYSCTLS]
        record = {
            "boot_id": read_boot_id(),
            "had_address": _has_address(),
            "sysctls": {str(file): file.read_text() for file in files if file.exists()},
        }
        _record_file(layout).write_text(json.dumps(record))
    if not _has_address():
        run("ip", "address", "add", f"{HOST_IP}/32", "dev", "lo")
    # Without a rule from kube-proxy, a packet for a Service address would follow the default route.
    add_rule("mangle", f"POSTROUTING -d {SERVICE_CIDR} -j DROP")
    add_rule("nat", f"POSTROUTING -s {POD_CIDR} ! -d {CLUSTER_CIDR} -j MASQUERADE")
    # The kubelet and the registry have no authentication, and Linux accepts an address of lo on any
    # interface. Each rule is inserted at the top, so the exceptions come last.
    add_rule("mangle", f"INPUT -d {HOST_IP} -j DROP")
    for interface in ("lo", BRIDGE):
        add_rule("mangle", f"INPUT -d {HOST_IP} -i {interface} -j ACCEPT")


def add_rule(table: str, rule: str) -> None:
    """Insert an iptables rule unless it exists. `revert` removes it."""
    arguments = [*rule.split(), "-m", "comment", "--comment", _RULE_COMMENT]
    if not succeeds("iptables", "--wait", "-t", table, "-C", *arguments):
        run("iptables", "--wait", "-t", table, "-I", *arguments)


def revert(layout: Layout) -> None:
    """Remove the node's rules, bridge and address, and restore the kernel settings."""
    if not _record_file(layout).exists():
        return
    record = json.loads(_record_file(layout).read_text())
    if record["boot_id"] != read_boot_id():  # the reboot has reverted everything
        return
    for program in ("iptables", "ip6tables"):
        if shutil.which(f"{program}-save"):
            run(f"{program}-restore", "--wait", "--noflush", stdin=plan_rule_removal(run(f"{program}-save")))
    succeeds("nft", "delete", "table", "inet", "kube-network-policies")  # exists only on some kernels
    if Path("/sys/class/net", BRIDGE).exists():
        run("ip", "link", "delete", BRIDGE)
    if _has_address() and not record["had_address"]:
        run("ip", "address", "delete", f"{HOST_IP}/32", "dev", "lo")
    for name, value in record["sysctls"].items():
        if Path(name).read_text() != value:
            Path(name).write_text(value)


def plan_rule_removal(saved_rules: str) -> str:
    """Convert iptables-save's output to iptables-restore's input that removes only the cluster's rules."""
    commands: list[str] = []
    chains: list[str] = []
    for line in saved_rules.splitlines():
        if line.startswith("*"):
            commands.append(line)
            chains = []
        elif line.startswith(":KUBE-"):
            chains.append(line[1:].split()[0])
        elif line.startswith("-A ") and not line.startswith("-A KUBE-"):
            if " -j KUBE-" in line or f"--comment {_RULE_COMMENT} " in line:
                commands.append(f"-D {line.removeprefix('-A ')}")
        elif line == "COMMIT":
            commands += [f"{action} {chain}" for action in ("-F", "-X") for chain in chains] + [line]
    return "".join(f"{command}\n" for command in commands)


def _record_file(layout: Layout) -> Path:
    return layout.run / "host.json"


def _has_address() -> bool:
    return f" {HOST_IP}/" in run("ip", "-oneline", "-4", "address", "show", "dev", "lo")
