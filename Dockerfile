# The image of the control plane and of the monitor sidecar of each build.
#
# The image runs as any UID (default 1000) with a read-only root file system, and writes only to /tmp.
# The same sources and base image produce the same files, including bytecode. The digest is also reproducible if the
# builder fixes timestamps (`buildah build --timestamp 0`).
# BASE_IMAGE needs Python 3.11 or later as `python`, pip, and libstdc++ for grpcio. Pin it by digest for reproducible builds.
#
# Each value of the stack key `engine` has a target of the same name. The default target is `embedded`.
ARG BASE_IMAGE=python:3.13-slim
# Only the target `automation-api` uses this image. It needs a shell, and the CLI in /pulumi/bin.
ARG PULUMI_IMAGE=docker.io/pulumi/pulumi-base:3.274.1

FROM ${BASE_IMAGE} AS packages
ENV PYTHONHASHSEED=0
# For a package index other than PyPI. Build arguments are not stored in the final image.
ARG PIP_INDEX_URL
ARG PIP_TRUSTED_HOST
ARG PIP_CONFIG_FILE
ARG NETRC
COPY requirements/service.txt /service.txt
# The bytecode has no timestamps and is not checked against its source, because the image is read-only.
RUN python -m pip install --no-cache-dir --no-compile --no-deps --require-hashes --target /packages -r /service.txt \
    && python -m compileall -q --invalidation-mode unchecked-hash /packages
COPY automation /app/automation
COPY components /app/components
COPY engine /app/engine
COPY kn_common /app/kn_common
COPY monitor /app/monitor
COPY runtimes /app/runtimes
COPY service /app/service
# Fail the build, rather than the first pod, if the base image lacks a library.
RUN python -m compileall -q --invalidation-mode unchecked-hash /app \
    && cd /app && PYTHONPATH=/packages python -Bc "import grpc, engine.kubernetes, monitor.__main__, service.__main__"

FROM ${PULUMI_IMAGE} AS pulumi
ENV PULUMI_HOME=/opt/pulumi
COPY requirements/service.txt /service.txt
# The SDK requests the plugin of its own version. Any UID must be able to run it.
RUN version=$(sed -n 's/^pulumi-kubernetes==\([^ ]*\).*/\1/p' /service.txt) \
    && /pulumi/bin/pulumi plugin install resource kubernetes "${version:?}" \
    && chmod -R a+rX /opt/pulumi/plugins \
    && mv /opt/pulumi/plugins/resource-kubernetes-v*/pulumi-resource-kubernetes /pulumi/bin/

FROM ${BASE_IMAGE} AS service
# Without MALLOC_ARENA_MAX, glibc creates an arena for each of about 30 threads. They use 11 MiB more after 5 minutes, and keep growing.
ENV PYTHONPATH=/packages PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 MALLOC_ARENA_MAX=2
COPY --from=packages /packages /packages
COPY --from=packages /app /app
WORKDIR /app
# The official images have no bytecode for the standard library, so every program would compile it at startup.
RUN PYTHONHASHSEED=0 python runtimes/python/wrapper/precompile.py --library
USER 1000:1000
EXPOSE 8080
CMD ["python", "-m", "service"]

# Inline programs run in the control plane's workers, so the image needs no language host.
FROM service AS automation-api
# The CLI deletes an object with the plugin version that created it. A plugin on the PATH serves every version.
COPY --from=pulumi /pulumi/bin/pulumi /pulumi/bin/pulumi-resource-kubernetes /usr/local/bin/
COPY --from=pulumi /opt/pulumi/plugins /opt/pulumi/plugins
# The CLI records the user in a stack's lock. It needs USER and HOME if /etc/passwd has no entry for the UID.
ENV PULUMI_HOME=/opt/pulumi PULUMI_SKIP_UPDATE_CHECK=true PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION=true \
    USER=knative-lambda HOME=/tmp
# Fail the build if the SDK does not support this version of the CLI.
RUN python -c "from automation.adapters.automation_api import cli; cli.find()"

FROM service AS embedded
