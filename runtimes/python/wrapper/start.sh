# Runs the interpreter's command, which is in the arguments.
#
# With secrets, the first process is the relay of redacted_output.py. It starts with -S, because Python runs
# `sitecustomize` and .pth files before the wrapper, where their output could not be redacted.
python=$1
shift
exec "$python" ${KNATIVE_LAMBDA_SECRETS:+-S} "$@"
