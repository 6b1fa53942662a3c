"""Classifies failed builds by their exit status and log. This module has no side effects.

An out-of-memory kill is recognised by the exit code. Otherwise the builder's last recognised message is used.
For a failed Dockerfile command, the message of the tool is used instead. The rules are tested with recorded
output of many tool versions (tests/monitor/outputs). Add the output of a new version there first.
"""

import enum
import re
from dataclasses import dataclass

from monitor.build_log import READ_LINES, clean

MAX_MESSAGE_CHARACTERS = 500
MAX_LINE_CHARACTERS = 2000
"""Maximum length of a line that is searched. Logs are untrusted."""
OOM_EXIT_CODE = 137
"""Exit code for SIGKILL. Without a stop request, it means that the kernel ran out of memory."""


class Reason(enum.StrEnum):
    """Failure classes."""

    OOM = "oom"
    DEADLINE = "deadline"
    IMAGE_PULL = "image_pull"
    DOCKERFILE = "dockerfile"
    DEPENDENCY_INSTALL = "dependency_install"
    S3_ACCESS = "s3_access"
    REGISTRY_ACCESS = "registry_access"
    NEVER_SCHEDULED = "never_scheduled"
    EVICTED = "evicted"
    """The cluster removed the pod: twice by preemption or node loss, or once for exceeding a limit."""
    LOST = "lost"
    """Set by the platform, not by the monitor: the build's result is unknown."""
    ERROR = "error"


@dataclass(frozen=True)
class Exit:
    """How a container exited, from the pod's status."""

    code: int
    reason: str = ""
    message: str = ""


@dataclass(frozen=True)
class Diagnosis:
    """Failure class and message."""

    reason: Reason
    message: str


# These patterns are compiled only for failed builds, because every build has a monitor and most builds
# succeed. The control plane also searches logs, so atomic groups and bounded repetitions keep the search time
# linear.
_BUILDER_RULES = (
    (
        Reason.REGISTRY_ACCESS,
        r"push permission|push(?:ing)? image|failed to push|TOOMANYREQUESTS|no basic auth credentials"
        r"|\becr:|ecr\.[\w-]+\.amazonaws|getting credentials|retrieving (?:remote )?image|MANIFEST_UNKNOWN"
        r"|^(?>.*?/v2/).*(?:40[134]|429|50[0-4]|unauthorized|denied|EOF|refused|reset|timeout|no such host)"
        r"|(?:unexpected|unsupported) status code (?:401|403|429)"
        r"|\bUNAUTHORIZED\b|\bdenied: ",
    ),
    (
        Reason.S3_ACCESS,
        r"NoSuchKey|NoSuchBucket|InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken|NoCredentialProviders"
        r"|AccessDenied|^(?>.*?\bs3\b).*(?:40[134]|forbidden|not found|denied|credential)"
        r"|^(?>.*?(?:getting|downloading|unpacking|retrieving)[^:]{0,200}?context)"
        r".*(?:fail|error|40[134]|forbidden|denied)",
    ),
    (
        Reason.DOCKERFILE,
        r"pars(?:e|ing)[^:]{0,200}dockerfile|dockerfile pars(?:e|ing)|resolving dockerfile"
        r"|unknown instruction|^(?>.*?dockerfile).*(?:no such file|not found)",
    ),
)
"""Patterns for the builder's own single-line messages. The last match is used."""

_NPM = r"^npm (?:ERR!|error) "
_OUT_OF_MEMORY = (
    r"(?i)^(.*(?:signal: killed|killed signal terminated|SIGKILL|heap out of memory|cannot allocate memory).*"
    r"|MemoryError\b.*|Killed)$"
)
_INSTALLER_PATTERNS = (
    # Compilers called by installers, and failing scripts.
    r"^(?:npm \S+ )?(\S+:\d+:\d+: (?:fatal )?error: .+)",
    r"^(?:npm \S+ )?gyp ERR! stack (Error: .+)",
    # Go.
    r"^(go: (?:errors parsing|inconsistent vendoring) .+)\n(.+)",
    r"^((?:go: )?(?:\S+: )?verifying .+: checksum mismatch)",
    r"^(go: (?!downloading |finding |extracting ).+)(?:\n(server response: .+))?",
    # npm.
    rf"{_NPM}(Found: .+)\n(?:.*+\n){{0,300}}?{_NPM}((?:Could not resolve|Conflicting peer) dependency:\n.+)",
    rf"((?:{_NPM}(?:Missing|Invalid): .+\n)+)",
    rf"({_NPM}404 (?>.*?')(?>.+?@)(?>.+?' ).+)",
    r"^npm \S+ tarball tarball data for (\S+) .*\n(?:.*+\n){0,300}?npm \S+ \S+ (integrity checksum failed)",
    rf"{_NPM}(notsup Not compatible .+\n.+ Required: .+\n.+ Actual: .+)",
    rf"{_NPM}syscall (spawn .+)\n(?:{_NPM}.*+\n){{0,300}}?((?:{_NPM}enoent .+\n)+)",
    rf"({_NPM}Fetching packages .+\n{_NPM}Refusing .+)",
    r"^(\w{0,60}Error(?: \[\w+\])?: .+)\n(?:npm \S+ )?at ",
    rf"({_NPM}(?!code |errno |syscall |path |command |signal |engine |A complete log).+)",
    # yarn and pnpm.
    r'^YN0028: │ \+"(.+)":\n(?:.*+\n){0,300}?YN0028: │ (The lockfile .+)',
    r"^YN0(?!000|002|007|009|013|019|060|085|086)\d{3}: │ (.+)",
    r"^(?!Failed$)(.+)\nFailed$",
    r"^(error .+: Command failed\.)\n(?:.*+\n){0,300}?Output:\n(.+)",
    r"^(?:(?:ERR_PNPM_\w+|ENOENT|ERROR)\s{2}|\[(?:ERR_PNPM_\w+|ENOENT|ERROR)\] )(.+)"
    r"(?:\n(?:.*+\n){0,300}?(specifiers in the lockfile .+(?:\n\* .+)*|Expected version: .+\nGot: .+))?",
    # uv.
    r"^cause: (Because .+(?:\nAnd because .+)?)",
    r"^(error: (?:Couldn't parse|Error parsing|The lockfile) .+)(?:\ncause: (.+))?",
    r"\A(?s:.*)^cause: (?!Call to |The build backend )(.+)",
    # pip.
    r"^(ERROR: Cannot install .+)\nThe conflict is caused by:\n"
    r"((?:The user requested .+\n|.+ depends on .+\n)+)",
    r"^(ERROR: THESE PACKAGES DO NOT MATCH THE HASHES FROM THE REQUIREMENTS FILE\.).*\n(\S+)",
    r"^(ERROR: Hashes are required .+? some requirements\.).*\n(\S+)",
    r"^(ERROR: Invalid requirement: .+)(?:\n.+\n\^+ (\(from line .+\)))?(?:\n(Hint: .+))?",
    r"^(ERROR: No matching distribution .+)",
    r"^(ERROR: Cannot find command .+)",
    # Tools called by these, and any other line with `error`.
    r"^(error: (?!subprocess-exited|Failed to |No solution |The build backend |failed-wheel).+)",
    r"^((?:\w{1,60} )?\w{0,60}(?:Error|Exception|Exit): .+)",
    r"^(ERROR: (?!Ignored |Could not find a version|Failed to build|Could not build).+)",
    r"^(error (?!Command failed|Found incompatible).+)",
)
_TOOL_RULES = (
    (Reason.OOM, _OUT_OF_MEMORY),
    (Reason.DEPENDENCY_INSTALL, r"^(\S+\.go:\d+:\d+: (?:missing go\.sum entry|no required module)[^;\n]+)"),
    (Reason.ERROR, r"^((?:vet: )?\S+\.go:\d+:\d+: .+)"),
    (Reason.ERROR, r"^(\S+\.[cm]?tsx?(?::\d+:\d+(?::| -)|\(\d+,\d+\):) error.+)"),
    (Reason.ERROR, r"^(error: the script build .+)"),
    *((Reason.DEPENDENCY_INSTALL, pattern) for pattern in _INSTALLER_PATTERNS),
)
"""Patterns for the tools in Dockerfile commands.

The first matching rule is used, and its groups form the message.
"""

_BUILDER_LOG_PREFIX = re.compile(r"^(?:INFO|WARN|DEBU|TRAC|ERRO)\w*\[\d+\] ?")
_COMMAND_FAILED = re.compile(r"^(?:error building .*)?\bexit status \d+$")
"""The builder's last line for a failed command, whose own message comes earlier."""
_INSTALL_COMMAND = re.compile(
    r"\b(?:pip3?|uv|npm|yarn|pnpm|corepack) |\bgo (?:mod|build|get|install)\b|subprocess-exited"
)
_FRAME = re.compile(r"^[\s│├╰─▶\u00d7➤·]*(?:YN0000: │ \S+ STD(?:OUT|ERR)\s+|\S+ (?:pre|post)?install:\s*)?")
"""Prefixes that tools add to lines."""
_CAUSE = re.compile(r"^ *(?:╰─▶|Caused by:) (.+(?:\n {6}\S.*)*)", re.MULTILINE)
"""Matches a cause reported by uv or pnpm, which may span several lines."""
_PREFIX = re.compile(
    r"^(?:npm (?:ERR!|error) )?(?:(?:404|notarget|enoent|notsup|JSON\.parse) +)?", re.MULTILINE
)
_FAILED_TARGET = re.compile(
    r"^(?:(?:ERROR|error): )?Failed (?:building wheel for|to build) [`']?([^\s`']+)"
    r"|^npm \S+ command sh -c (.+)",
    re.MULTILINE,
)
"""Name of the failed package or script."""


def classify(log: str, exit: Exit) -> Diagnosis:
    """Classify the failure of a container with a nonzero exit code."""
    if exit.reason == "OOMKilled" or exit.code == OOM_EXIT_CODE:
        return Diagnosis(Reason.OOM, f"the build was killed with exit code {exit.code}: out of memory")
    text = _CAUSE.sub(lambda match: f"cause: {' '.join(match[1].split())}", clean(f"{log}\n{exit.message}"))
    unframed = (_FRAME.sub("", raw).rstrip()[:MAX_LINE_CHARACTERS] for raw in text.split("\n"))
    lines = list(filter(None, unframed))[-READ_LINES:]
    # The builder logs again only after a command succeeds, so the failed command's output follows the
    # builder's last line.
    start = max(
        (number for number, line in enumerate(lines, 1) if _BUILDER_LOG_PREFIX.match(line)), default=0
    )
    output = [line for line in lines[start:] if not _COMMAND_FAILED.match(line)]
    if not (lines and _COMMAND_FAILED.match(lines[-1])):
        for line in reversed(output):
            for reason, pattern in _BUILDER_RULES:
                if re.search(pattern, line, re.IGNORECASE):
                    return Diagnosis(reason, _failure_message(exit, line))
    output_text = "\n".join([*output, ""])
    for reason, pattern in _TOOL_RULES:
        if match := re.search(pattern, output_text, re.MULTILINE):
            prefix = "out of memory: " if reason is Reason.OOM else ""
            return Diagnosis(reason, _failure_message(exit, prefix + _join_message(match, output_text)))
    # No rule matches: use the last line of output, or the command if there is none.
    candidates = [*lines[:start][-1:], *output]
    reason = Reason.DEPENDENCY_INSTALL if any(map(_INSTALL_COMMAND.search, candidates)) else Reason.ERROR
    last = candidates[-1] if candidates else exit.reason.strip() or "no output"
    return Diagnosis(reason, _failure_message(exit, _BUILDER_LOG_PREFIX.sub("", last)))


def _join_message(match: re.Match[str], output: str) -> str:
    """Join the lines of a message, and append the package name unless they already contain it."""
    lines = _PREFIX.sub("", "\n".join(group.strip() for group in match.groups() if group))
    text = re.sub(r"(?<![.:;,])\n(?!\()", ", ", lines)
    if version := re.search(r"==([^\s=]+)$", text):
        python = re.search(rf"(?<= ){re.escape(version[1])} (Requires-Python [^;\n]+)", output)
        return f"{text} ({python[1]})" if python else text
    target = _FAILED_TARGET.search(output)
    name = target and (target[1] or target[2])
    return f"{text} (in {name})" if name and name not in text else text


def _failure_message(exit: Exit, line: str) -> str:
    return f"the build failed with exit code {exit.code}: {' '.join(line.split())}"[:MAX_MESSAGE_CHARACTERS]
