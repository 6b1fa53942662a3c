# Runs the interpreter's command, which is in the arguments.
#
# With secrets, the first process is the relay of redacted_output.js. It keeps NODE_OPTIONS for its child, because
# Node.js runs preloaded modules before the wrapper, where their output could not be redacted.
if [ -n "$KNATIVE_LAMBDA_SECRETS" ] && [ -n "$NODE_OPTIONS" ]; then
  export KNATIVE_LAMBDA_NODE_OPTIONS="$NODE_OPTIONS"
  unset NODE_OPTIONS
fi
exec "$@"
