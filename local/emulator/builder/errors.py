"""The builder's errors, with Kaniko's messages: the monitor classifies builds by the last lines."""

RUN_WITHOUT_IMAGE = (
    "with spec.runtime.protocol, `kn-lambda dev --run COMMAND` runs the function without an image"
)
"""The remedy for a Dockerfile that only a real builder can build."""


class BuildError(Exception):
    """The build failed. The message is the last line of the log, as Kaniko would write it."""


class DockerfileError(BuildError):
    """The Dockerfile is invalid, or uses a feature that the local builder does not support."""

    def __init__(self, line: int, problem: str) -> None:
        if "local builder" in problem:
            problem += f"; {RUN_WITHOUT_IMAGE}"
        super().__init__(
            f"error building image: parsing dockerfile: dockerfile parse error on line {line}: {problem}"
        )
        self.line = line


class StageError(BuildError):
    """A step of the build failed."""

    def __init__(self, problem: str) -> None:
        super().__init__(f"error building image: error building stage: {problem}")


class Terminated(BaseException):
    """SIGTERM or SIGINT arrived. It is not an Exception, so it is not mistaken for a failed build."""
