'use strict';
// Adds a copy without secrets to each error in the SDK's checkpoints. The control plane shows only that copy.
//
// The SDK throws a step's own error when it fails, and the recorded error in a replay. Replacing the recorded text could
// therefore send a replay down another branch. The copy is added to the HTTP request, so it also works with a bundled SDK.

const { onEachRequest } = require('./outgoing_requests');
const { redactSecrets } = require('./secret_values');

const CHECKPOINT_PATH = /\/durable-executions\/[^/]+\/checkpoint$/;

/** Return an error in the SDK's format without secrets in its message and stack trace. */
function redactError(error) {
  const redacted = { ...error };
  if (error.ErrorMessage) redacted.ErrorMessage = redactSecrets(error.ErrorMessage);
  if (Array.isArray(error.StackTrace)) redacted.StackTrace = error.StackTrace.map(redactSecrets);
  return redacted;
}

/** Add `RedactedError` to the updates of all later checkpoints whose `Error` has a secret. */
function redactCheckpoints() {
  onEachRequest((request) => {
    if (!CHECKPOINT_PATH.test(request.path)) return;
    const end = request.end.bind(request);
    request.end = (body, ...rest) => {
      const extended = request.headersSent ? null : addRedactedErrors(body);
      if (extended) request.setHeader('content-length', Buffer.byteLength(extended));
      return end(extended ?? body, ...rest);
    };
  });
}

/** Return a checkpoint's new body, or null if it needs no change. */
function addRedactedErrors(body) {
  try {
    const checkpoint = JSON.parse(Buffer.from(body));
    for (const update of checkpoint.Updates) {
      const redacted = update.Error && redactError(update.Error);
      if (JSON.stringify(redacted) !== JSON.stringify(update.Error)) update.RedactedError = redacted;
    }
    return checkpoint.Updates.some((update) => update.RedactedError) ? JSON.stringify(checkpoint) : null;
  } catch {
    return null; // the control plane reports what is wrong with the request
  }
}

module.exports = { CHECKPOINT_PATH, redactCheckpoints, redactError };
