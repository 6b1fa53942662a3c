'use strict';
// Maps errors to the platform's error classes, as call_failures.py does in the Python wrapper:
//
//   class             retryable  HTTP  when
//   VALIDATION_ERROR  no         422   TypeError, RangeError, SyntaxError, URIError, or named like a validation
//                                      error; 400: the request is not an event
//   RUNTIME_ERROR     no         422   anything else that is thrown; a result that cannot be sent
//   TRANSIENT_ERROR   yes        500   a network failure, or a temporary error of a server
//   SYSTEM_ERROR      yes        500   out of memory, disk space or descriptors; 503: at capacity or shutting down
//   TIMEOUT_ERROR     yes        504   the handler took longer than TIMEOUT_SECONDS
//
// An error's causes count too, because clients wrap network errors in their own classes. An error can override the
// table with a boolean property `retryable`. Permanent errors use 422 because a Knative Trigger retries 5xx and sends
// other statuses straight to the dead-letter sink.

const { causesOf, isObject, nameOf, stackOf, formatError } = require('./error_texts');
const { pendingAddress } = require('./pending_connections');
const { redactSecrets } = require('./secret_values');
const { hasTransientCode } = require('./transient_errors');

const MAX_MESSAGE_CHARACTERS = 2000;
// Whether every error is retryable unless it says otherwise. It keeps its class.
const RETRIES_ALL = process.env.KNATIVE_LAMBDA_RETRY_ERRORS === 'all';

const VALIDATION = /^(?:TypeError|RangeError|SyntaxError|URIError|.*ValidationError|ZodError)$/;
const NETWORK =
  /^(?:ECONN.*|EPIPE|ETIMEDOUT|TIMEOUT|EAI_.*|ENOTFOUND|EHOST.*|ENET.*|ESOCKET.*|UND_ERR_(?:SOCKET|CLOSED|DESTROYED|.*_TIMEOUT))$/;
// Class names that indicate a network failure, in Node.js or any client library.
const NETWORK_CLASS_NAME = new RegExp(
  '(?:(?:Connect(?:ion)?|Disconnected|Network|ServerSelection|Socket|Tim(?:eo|edO)ut)' +
    '(?:Closed|ClosedUnexpectedly|Lost|Refused|Reset)?(?:Error|Exception|Failure)?|AbortError|MaxRetriesPerRequestError)$',
);
// For errors without a class or a code.
const CONNECTION_LOST =
  /^connection (?:terminated|is closed|lost)|^timeout (?:expired$|exceeded when trying to connect)|encountered a connection error|connection is in closed state/i;
const TIMEOUT_TEXT = /timed? ?out/i;
const UNTRUSTED = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY/;
const EXHAUSTED = new Set(['ENOSPC', 'EMFILE', 'ENFILE', 'ENOMEM', 'EDQUOT', 'ERR_WORKER_OUT_OF_MEMORY']);
const NO_MEMORY = /^Array buffer allocation failed$/;
const IMPORT = new Set(['MODULE_NOT_FOUND', 'ERR_MODULE_NOT_FOUND', 'ERR_PACKAGE_PATH_NOT_EXPORTED']);
const PERMISSION = new Set(['EACCES', 'EPERM', 'EROFS', 'ERR_ACCESS_DENIED']);
const SQLITE_WRITE_ERROR = /readonly database|unable to open database file/;
// The error from code that expects the full event but receives only its data.
const MISSING_EVENT_ATTRIBUTE = /^TypeError: Cannot read properties of undefined \(reading '(?:source|type|subject)'\)$/;
const MISSING_CALLBACK = /^TypeError: (?:callback|cb|done|(?:context|ctx)\.(?:succeed|fail|done)) is not a function$/;

/** The handler's result is not JSON-serializable. */
class ResultNotJson extends Error {
  name = 'ResultNotJson';
}

/** Classify what a handler threw: { code, message, retryable, status, kind, stack }. */
function fromError(error) {
  let [code, kind] = classify(error);
  const retryHint = causesOf(error).find(({ retryable }) => typeof retryable === 'boolean')?.retryable;
  const permanent = code === 'RUNTIME_ERROR' || code === 'VALIDATION_ERROR';
  if (retryHint === true && permanent) code = 'TRANSIENT_ERROR';
  if (retryHint === false && !permanent) code = 'RUNTIME_ERROR';
  const isOptedIn = RETRIES_ALL && retryHint === undefined && !(error instanceof ResultNotJson);
  const retryable = isOptedIn || (code !== 'RUNTIME_ERROR' && code !== 'VALIDATION_ERROR');
  const text = formatError(error);
  const address = kind === 'network' && TIMEOUT_TEXT.test(text) && pendingAddress();
  const hint = address ? `; ${blockedConnectionHint(address)}` : hintForError(error);
  return failure(code, text + hint, retryable, retryable ? 500 : 422, kind, stackOf(error));
}

/** Return a hint on writable folders if a file could not be written, or on the setting that provides what is missing. */
function hintForError(error) {
  if (MISSING_EVENT_ATTRIBUTE.test(formatError(error))) {
    return "; to read CloudEvent attributes, use context.event or set HANDLER_EVENT to mixed";
  }
  if (MISSING_CALLBACK.test(formatError(error))) return "; for a handler that uses AWS Lambda's callback, set HANDLER_CALLBACK to true";
  const isWriteDenied = isObject(error) && error.path && ['EROFS', 'EACCES'].includes(error.code);
  return isWriteDenied || SQLITE_WRITE_ERROR.test(formatError(error)) ? '; functions can only write files under /tmp' : '';
}

function timedOut(seconds, limit = 'spec.timeoutSeconds') {
  const message = `the handler did not return within ${Number(seconds.toPrecision(3))} s (${limit})`;
  const address = pendingAddress();
  if (address) return failure('TRANSIENT_ERROR', `${message}: ${blockedConnectionHint(address)}`, true, 500, 'network');
  return failure('TIMEOUT_ERROR', message, true, 504, 'timeout');
}

function blockedConnectionHint(address) {
  return (
    `it is still trying to connect to ${address}; ` +
    'functions can only reach port 443 and their `connections`'
  );
}

/** An event arrived after its deadline. A retry would also be too late. */
function pastDeadline() {
  const message = 'the event arrived after its metadata.deadlineAt; the handler was not called';
  return failure('TIMEOUT_ERROR', message, false, 504, 'timeout');
}

function invalidRequest(message, status = 400) {
  return failure('VALIDATION_ERROR', message, false, status, 'request');
}

function saturated(limit) {
  const message = `${limit} invocations are running (MAX_CONCURRENCY) and none finished in time`;
  return failure('SYSTEM_ERROR', message, true, 503, 'other');
}

/** The client disconnected while the invocation was queued. */
function clientDisconnected() {
  return failure('SYSTEM_ERROR', 'the client disconnected; the handler was not called', true, 503, 'other');
}

function shuttingDown() {
  return failure('SYSTEM_ERROR', 'the instance is shutting down', true, 503, 'other');
}

/** The control plane could not confirm that an invocation belongs to a durable run. */
function controlPlaneUnavailable(reason) {
  return failure('SYSTEM_ERROR', `cannot verify this invocation with the control plane: ${reason}`, true, 503, 'other');
}

/** The result exceeds the Broker's size limit. A retry would not help. */
function resultTooLarge(size, limit) {
  const message = `the result is ${size} bytes, but at most ${limit} are allowed; store the result and return its location`;
  return failure('RUNTIME_ERROR', message, false, 422, 'runtime');
}

/** The response to a web request is a 5xx or cannot be sent. */
function badResponse(message) {
  return failure('RUNTIME_ERROR', redactSecrets(message), false, 500, 'runtime');
}

function failure(code, message, retryable, status, kind, stack = '') {
  return { code, message: message.slice(0, MAX_MESSAGE_CHARACTERS), retryable, status, kind, stack };
}

function classify(error) {
  const causes = causesOf(error);
  const codes = causes.map(({ code }) => String(code));
  if (codes.some((code) => EXHAUSTED.has(code))) return ['SYSTEM_ERROR', 'other'];
  if (causes.some(({ message }) => NO_MEMORY.test(message))) return ['SYSTEM_ERROR', 'memory'];
  if (codes.some((code) => IMPORT.has(code))) return ['RUNTIME_ERROR', 'import'];
  if (codes.some((code) => PERMISSION.has(code))) return ['RUNTIME_ERROR', 'permission'];
  const isTransient = causes.some(isNetworkError) || causes.some(hasTransientCode);
  if (isTransient && !codes.some((code) => UNTRUSTED.test(code))) return ['TRANSIENT_ERROR', 'network'];
  if (isObject(error) && VALIDATION.test(nameOf(error))) return ['VALIDATION_ERROR', 'validation'];
  return ['RUNTIME_ERROR', 'runtime'];
}

function isNetworkError(error) {
  return NETWORK.test(String(error.code)) || NETWORK_CLASS_NAME.test(nameOf(error)) || CONNECTION_LOST.test(error.message);
}

module.exports = {
  ResultNotJson,
  badResponse,
  clientDisconnected,
  fromError,
  invalidRequest,
  pastDeadline,
  hintForError,
  controlPlaneUnavailable,
  saturated,
  shuttingDown,
  timedOut,
  resultTooLarge,
};
