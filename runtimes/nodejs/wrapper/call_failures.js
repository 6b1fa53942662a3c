'use strict';
// Errors to the platform's error classes. The table is the Python wrapper's (call_failures.py) in JavaScript's
// words:
//
//   class             retryable  HTTP  when
//   VALIDATION_ERROR  no         422   TypeError, RangeError, SyntaxError, URIError, or named like a validation
//                                      error; 400: no event at all
//   RUNTIME_ERROR     no         422   anything else that is thrown; a result that cannot be sent
//   TRANSIENT_ERROR   yes        500   the network failed, or a server said by HTTP that it is busy
//   SYSTEM_ERROR      yes        500   no memory, no space, no descriptors; 503: no room, or shutting down
//   TIMEOUT_ERROR     yes        504   the parser took longer than TIMEOUT_SECONDS
//
// What caused an error counts as well: clients have classes of their own for what the network does. One that has a
// boolean property `retryable` decides for itself. Why 422: a Knative trigger retries 5xx and sends other statuses to the
// dead-letter sink at once.

const { causesOf, isObject, nameOf, stackOf, textOf } = require('./error_texts');
const { unanswered } = require('./pending_connections');

const MAX_MESSAGE_CHARACTERS = 2000;

const VALIDATION = /^(?:TypeError|RangeError|SyntaxError|URIError|.*ValidationError|ZodError)$/;
const NETWORK =
  /^(?:ECONN.*|EPIPE|ETIMEDOUT|EAI_.*|ENOTFOUND|EHOST.*|ENET.*|ESOCKET.*|UND_ERR_(?:SOCKET|CLOSED|DESTROYED|.*_TIMEOUT))$/;
// Names of classes, here or in any client, that say that the network failed.
const NAMES_NETWORK = new RegExp(
  '(?:(?:Connect(?:ion)?|Disconnected|Network|ServerSelection|Socket|Tim(?:eo|edO)ut)' +
    '(?:Closed|ClosedUnexpectedly|Lost|Refused|Reset)?(?:Error|Exception|Failure)?|AbortError)$',
);
const LOST = /^connection (?:terminated|is closed|lost)|^timeout expired$/i; // said by errors without a class or a code
const LATE = /timed? ?out/i;
const UNTRUSTED = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY/;
const EXHAUSTED = new Set(['ENOSPC', 'EMFILE', 'ENFILE', 'ENOMEM', 'EDQUOT', 'ERR_WORKER_OUT_OF_MEMORY']);
const NO_MEMORY = /^Array buffer allocation failed$/;
const IMPORT = new Set(['MODULE_NOT_FOUND', 'ERR_MODULE_NOT_FOUND', 'ERR_PACKAGE_PATH_NOT_EXPORTED']);
const PERMISSION = new Set(['EACCES', 'EPERM', 'EROFS', 'ERR_ACCESS_DENIED']);
const OF_SQLITE = /readonly database|unable to open database file/;
// What code may say that expects the event where it gets the data.
const OF_EVENT = /^TypeError: Cannot read properties of undefined \(reading '(?:source|type|subject)'\)$/;

/** The handler returned a value that JSON cannot hold. */
class ResultNotJson extends Error {
  name = 'ResultNotJson';
}

/** Classify what a handler threw: { code, message, retryable, status, kind, stack }. */
function fromError(error) {
  let [code, kind] = classify(error);
  const wish = causesOf(error).find(({ retryable }) => typeof retryable === 'boolean')?.retryable;
  const permanent = code === 'RUNTIME_ERROR' || code === 'VALIDATION_ERROR';
  if (wish === true && permanent) code = 'TRANSIENT_ERROR';
  if (wish === false && !permanent) code = 'RUNTIME_ERROR';
  const retryable = code !== 'RUNTIME_ERROR' && code !== 'VALIDATION_ERROR';
  const text = textOf(error);
  const address = kind === 'network' && LATE.test(text) && unanswered();
  const hint = address ? `; ${closed(address)}` : placeToWrite(error);
  return failure(code, text + hint, retryable, retryable ? 500 : 422, kind, stackOf(error));
}

/** Return a hint on writable folders if a file could not be written, or on where an event's attributes are. */
function placeToWrite(error) {
  if (OF_EVENT.test(textOf(error))) {
    return "; to read CloudEvent attributes, use context.event or set HANDLER_EVENT to mixed";
  }
  const refused = isObject(error) && error.path && ['EROFS', 'EACCES'].includes(error.code);
  return refused || OF_SQLITE.test(textOf(error)) ? '; functions can only write files under /tmp' : '';
}

function timedOut(seconds, limit = 'spec.timeoutSeconds') {
  const message = `the handler did not return within ${Number(seconds.toPrecision(3))} s (${limit})`;
  const address = unanswered();
  if (address) return failure('TRANSIENT_ERROR', `${message}: ${closed(address)}`, true, 500, 'network');
  return failure('TIMEOUT_ERROR', message, true, 504, 'timeout');
}

function closed(address) {
  return (
    `it is still trying to connect to ${address}; ` +
    'functions can only reach port 443 and their `connections`'
  );
}

/** An event came after its own deadline; a retry would come later still. */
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

/** A call waited for longer than its caller did. */
function callerGone() {
  return failure('SYSTEM_ERROR', 'the client disconnected; the handler was not called', true, 503, 'other');
}

function shuttingDown() {
  return failure('SYSTEM_ERROR', 'the instance is shutting down', true, 503, 'other');
}

/** The service does not say whether it makes a call for a durable run. */
function platformAway(why) {
  return failure('SYSTEM_ERROR', `cannot verify this invocation with the control plane: ${why}`, true, 503, 'other');
}

/** The Broker would not take the answer, however often the call is made. */
function tooLong(size, limit) {
  const message = `the result is ${size} bytes, but at most ${limit} are allowed; store the result and return its location`;
  return failure('RUNTIME_ERROR', message, false, 422, 'runtime');
}

/** The answer to a request of the web is a server's error, or cannot be sent. */
function badAnswer(message) {
  return failure('RUNTIME_ERROR', message, false, 500, 'runtime');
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
  if (causes.some(isOfNetwork) && !codes.some((code) => UNTRUSTED.test(code))) return ['TRANSIENT_ERROR', 'network'];
  if (isObject(error) && VALIDATION.test(nameOf(error))) return ['VALIDATION_ERROR', 'validation'];
  return ['RUNTIME_ERROR', 'runtime'];
}

function isOfNetwork(error) {
  if (NETWORK.test(String(error.code)) || NAMES_NETWORK.test(nameOf(error)) || LOST.test(error.message)) return true;
  // An answer by HTTP, or one that the error holds, that says to come again.
  const answer = error.response ?? error;
  const status = answer.status ?? answer.statusCode;
  return Boolean(answer.headers) && (status === 408 || status === 429 || status >= 500);
}

module.exports = {
  ResultNotJson,
  badAnswer,
  callerGone,
  fromError,
  invalidRequest,
  pastDeadline,
  placeToWrite,
  platformAway,
  saturated,
  shuttingDown,
  timedOut,
  tooLong,
};
