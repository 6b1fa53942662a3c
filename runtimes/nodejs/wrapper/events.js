'use strict';
// Decodes requests into events: CloudEvents 1.0 over HTTP in binary and structured mode, and plain JSON. No I/O.
//
// A request without `ce-` headers is a direct invocation. Its body is the data, or an object whose only member is
// `payload`. The `io.knative.lambda.invoke.*` events wrap their data in `payload`, which is unwrapped. Their
// `invocationId`, `correlationId` and `metadata` (`deadlineAt`, `traceId`, `spanId`) are honoured. Through the Broker,
// such an event arrives as `parser.start`, with its original attributes in the `invocation` extension.

const { isUtf8 } = require('node:buffer');
const { parse } = require('./exact_json');

const DIRECT_TYPE = 'io.knative.lambda.invoke.sync';
const DIRECT_SOURCE = 'io.knative.lambda/direct';
const INVOKE_PREFIX = 'io.knative.lambda.invoke.';
const START_TYPE = 'network.notifi.lambda.parser.start';

const REQUIRED = ['specversion', 'id', 'source', 'type'];
const ATTRIBUTES = [...REQUIRED, 'subject', 'time', 'datacontenttype', 'dataschema'];
const KNOWN = new Set(ATTRIBUTES);
const BY_HEADER = Object.fromEntries(ATTRIBUTES.map((name) => [`ce-${name}`, name]));
const ATTRIBUTE_NAME = /^[a-z0-9]{1,64}$/;
const JSON_DATA = 'application/json';
const JSON_TYPE = /^[\w.!#$&^+-]+\/(?:[\w.!#$&^-]+\+)?json$/;
const FORM_TYPE = /^\s*(?:multipart\/[^;]|application\/x-www-form-urlencoded\s*(?:;|$))/i;
const MEDIA_TYPE = /.\/./;
const QUOTED = /^"((?:[^"\\]|\\.)*)"$/;
const RFC_3339 = /^\d{4}-\d\d-\d\dT(?!24)\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/i;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/; // a repeated group of four would overflow the stack for large data

/** The request is not a valid event. The message lists every problem. It is a client error and is never retried. */
class InvalidEvent extends Error {
  constructor(message, status = 400) {
    super(message);
    this.status = status; // 415 for an unsupported content encoding
  }
}

/** A map that accepts any key, including `__proto__`. It is faster than an object without a prototype. */
function Attributes() {}
Attributes.prototype = { __proto__: null };

/**
 * Decode a request into { envelope, data }. An invocation event adds { invocationId, correlationId, metadata,
 * deadlineAt (epoch milliseconds), traceparent }. `headers` has lowercase names. `newId` creates an ID for an event
 * without one. Throws InvalidEvent.
 */
function decode(headers, body, newId) {
  // eventing-rabbitmq drops a content type that is an AMQP property.
  const contentType = headers['content-type'] || ('ce-specversion' in headers ? JSON_DATA : '');
  const mediaType = contentType === JSON_DATA ? contentType : mediaTypeOf(contentType);
  const encoding = headers['content-encoding'];
  if (encoding !== undefined && isText(mediaType)) {
    body = withClientErrors(() => require('./body_encodings').decompress(body, encoding));
  }
  const invocation =
    mediaType === 'application/cloudevents+json'
      ? decodeStructured(body)
      : decodeBinaryOrPlain(headers, mediaType, body, newId);
  const { source, type, extensions } = invocation.envelope;
  if (type.startsWith(INVOKE_PREFIX) && isRecord(invocation.data) && Object.hasOwn(invocation.data, 'payload')) {
    if (source === DIRECT_SOURCE && Object.keys(invocation.data).length > 1) return invocation;
    if (invocation.data.isBase64Encoded === true) {
      invocation.data.payload = decodeBase64(invocation.data.payload, 'isBase64Encoded is true, but the payload is not valid base64');
    }
    // The control plane also sends null for no data.
    if (source !== DIRECT_SOURCE && invocation.data.isNull !== true) invocation.data.payload ??= undefined;
    return unwrapPayload(invocation.envelope, invocation.data);
  }
  return type === START_TYPE && extensions.invocation !== undefined ? restoreInvocation(invocation) : invocation;
}

/** Return whether a request is a form submission and not an event. */
function isForm({ headers, body }) {
  return !('ce-specversion' in headers) && body.length > 0 && FORM_TYPE.test(headers['content-type']);
}

/** Return what can be read from a rejected request, so that the response and the log name the sender's event. */
function describeRejected(headers, body, newId) {
  let entries = Object.entries(headers).filter(([name]) => name.startsWith('ce-'));
  entries = entries.map(([name, value]) => [name.slice(3), unquote(value)]);
  if (/^application\/cloudevents\+json/i.test(headers['content-type'] ?? '')) {
    try {
      entries = Object.entries(parseJson(body) ?? {}).filter(([, value]) => typeof value === 'string');
    } catch {
      // invalid JSON is why it was rejected
    }
  }
  const attributes = Object.fromEntries(entries);
  const envelope = { id: attributes.id || newId(), source: attributes.source ?? '', type: attributes.type ?? '', extensions: attributes };
  try {
    return envelope.type === START_TYPE && attributes.invocation ? restoreInvocation({ envelope }) : { envelope };
  } catch {
    return { envelope };
  }
}

/** Recover the original invocation from an event that was readdressed to reach this function. */
function restoreInvocation({ envelope, data }) {
  const original = parseJson(Buffer.from(envelope.extensions.invocation));
  if (!isRecord(original)) throw new InvalidEvent('the invocation attribute must be a JSON object');
  for (const name of ['id', 'source', 'type']) if (typeof original[name] === 'string') envelope[name] = original[name];
  if ('subject' in original) envelope.subject = nonEmptyString(original.subject); // for subscriptions; null: no subject
  // `data` is the key of stored data. A handler might log it or pass it on.
  if (original.data) envelope.extensions.invocation = JSON.stringify({ ...original, data: undefined });
  return unwrapPayload(envelope, { ...original, payload: data });
}

function mediaTypeOf(contentType) {
  const mediaType = contentType.split(';', 1)[0].trim().toLowerCase();
  if (mediaType.startsWith('application/cloudevents') && mediaType !== 'application/cloudevents+json') {
    throw new InvalidEvent(`content type '${mediaType}': batches are not supported; send one event per request as application/cloudevents+json`);
  }
  return mediaType;
}

function nonEmptyString(value) {
  return typeof value === 'string' && value ? value : undefined;
}

function unwrapPayload(envelope, data) {
  const ids = { invocationId: nonEmptyString(data.invocationId), correlationId: nonEmptyString(data.correlationId) };
  const metadata = data.metadata ?? {};
  if (!isRecord(metadata)) throw new InvalidEvent('metadata must be a JSON object');
  const traceparent = `00-${metadata.traceId}-${metadata.spanId}-01`;
  return { envelope, data: data.payload, ...ids, metadata, deadlineAt: parseDeadline(metadata.deadlineAt), traceparent };
}

/** Parse an RFC 3339 timestamp to epoch milliseconds. Return undefined if there is none. */
function parseDeadline(value) {
  if (value === undefined || value === null) return undefined;
  const time = typeof value === 'string' && RFC_3339.test(value) ? Date.parse(value) : NaN;
  if (Number.isNaN(time) || !isCalendarDate(value.slice(0, 10))) {
    const excerpt = String(value).slice(0, 40);
    throw new InvalidEvent(
      `metadata.deadlineAt is '${excerpt}'; expected an RFC 3339 timestamp, such as 2026-01-31T12:00:00Z`,
    );
  }
  return time;
}

/** Return whether the day exists in its month. JavaScript parses February 30 as March 2. */
function isCalendarDate(date) {
  return new Date(date).toISOString().startsWith(date);
}

function decodeBinaryOrPlain(headers, mediaType, body, newId) {
  const data = decodeBody(body, mediaType, headers['content-type']);
  const attributes = new Attributes();
  let hasAttributes = false;
  for (const name in headers) {
    if (name.startsWith('ce-')) {
      attributes[BY_HEADER[name] ?? name.slice(3)] = unquote(headers[name]);
      hasAttributes = true;
    }
  }
  if (!hasAttributes) {
    if (mediaType === 'text/plain' && typeof data === 'string' && isObject(data)) {
      // Browsers default to text/plain.
      throw new InvalidEvent("content type 'text/plain': the body is JSON; send it as application/json");
    }
    const ids = { specversion: '1.0', id: newId(), source: DIRECT_SOURCE, type: DIRECT_TYPE };
    return { envelope: { ...ids, datacontenttype: mediaType || JSON_DATA, extensions: {} }, data };
  }
  // Multipart data cannot be read without its boundary.
  if (mediaType) attributes.datacontenttype = mediaType.startsWith('multipart/') ? headers['content-type'] : mediaType;
  return { envelope: buildEnvelope(attributes, 'the header ce-'), data };
}

/** Return whether the wrapper decodes this media type. Binary data reaches the handler unchanged. */
function isText(mediaType) {
  return mediaType.startsWith('text/') || JSON_TYPE.test(mediaType);
}

/** Call a function and rethrow its errors as InvalidEvent. */
function withClientErrors(read) {
  try {
    return read();
  } catch (error) {
    throw new InvalidEvent(error.message, error.status);
  }
}

/** Return parsed JSON, a string or bytes, depending on the media type. Text that cannot be decoded stays bytes. */
function decodeBody(body, mediaType, contentType) {
  if (JSON_TYPE.test(mediaType)) return parseJson(body);
  if (!body.length && (!MEDIA_TYPE.test(mediaType) || FORM_TYPE.test(mediaType))) return undefined; // as from curl -d ''
  if (!MEDIA_TYPE.test(mediaType)) {
    throw new InvalidEvent(
      `content type '${mediaType}': the body must be JSON (application/json or application/cloudevents+json), ` +
        'text (text/plain) or binary (application/octet-stream)',
    );
  }
  return mediaType.startsWith('text/') ? require('./body_encodings').decodeText(body, contentType) : body;
}

function isObject(text) {
  try {
    return text.trimStart().startsWith('{') && isRecord(JSON.parse(text));
  } catch {
    return false;
  }
}

function decodeStructured(body) {
  const document = parseJson(body);
  if (!isRecord(document)) throw new InvalidEvent('a structured event must be a JSON object');
  const { data, data_base64: encoded = null, ...rest } = document;
  const envelope = buildEnvelope(stringifyAttributes(rest), 'the attribute ');
  if (encoded === null) return { envelope, data };
  if ((data ?? null) !== null) throw new InvalidEvent('data and data_base64 are mutually exclusive');
  const { datacontenttype: contentType } = envelope;
  const mediaType = contentType.split(';', 1)[0].trim().toLowerCase();
  return { envelope, data: decodeBody(decodeBase64(encoded, 'data_base64 is not valid base64'), mediaType, contentType) };
}

function stringifyAttributes(document) {
  const attributes = new Attributes();
  for (const [name, value] of Object.entries(document)) {
    if (['string', 'boolean', 'bigint'].includes(typeof value) || Number.isInteger(value)) {
      attributes[name] = String(value);
    } else if (value !== null) {
      throw new InvalidEvent(`the attribute '${name}' must be a string, an integer or a boolean`);
    }
  }
  return attributes;
}

function buildEnvelope(attributes, prefix) {
  const problems = [];
  for (const name of REQUIRED) if (!attributes[name]) problems.push(`${prefix}${name} is missing or empty`);
  const version = attributes.specversion;
  if (version && version !== '1.0') {
    problems.push(`specversion is '${version.slice(0, 20)}'; only 1.0 is supported`);
  }
  const envelope = { datacontenttype: JSON_DATA, extensions: {} };
  for (const name in attributes) {
    if (KNOWN.has(name)) envelope[name] = attributes[name];
    else if (name === 'data') problems.push(`${prefix}data is not allowed; send the data in the body`);
    else if (ATTRIBUTE_NAME.test(name)) envelope.extensions[name] = attributes[name];
    else problems.push(`'${name.slice(0, 80)}' is not a valid attribute name (use a-z and 0-9)`);
  }
  if (problems.length) throw new InvalidEvent(problems.join('; '));
  return envelope;
}

function decodeBase64(encoded, errorMessage) {
  if (typeof encoded !== 'string' || encoded.length % 4 || !BASE64.test(encoded)) throw new InvalidEvent(errorMessage);
  return Buffer.from(encoded, 'base64');
}

/** Parse strict UTF-8 JSON with an optional byte order mark. Return undefined for an empty body. */
function parseJson(body) {
  if (!isUtf8(body)) throw new InvalidEvent('the body is not JSON: it is not UTF-8');
  const text = body.toString('utf8').replace(/^\ufeff/, '');
  if (!text) return undefined;
  try {
    return parse(text);
  } catch (error) {
    throw new InvalidEvent(`the body is not JSON: ${error.message}`);
  }
}

/**
 * Decode an attribute from a header, which Node.js reads as Latin-1. The HTTP binding requires percent-encoding, but
 * Knative sends raw UTF-8. Either may be in double quotes.
 */
function unquote(value) {
  const quoted = QUOTED.exec(value);
  if (quoted) value = quoted[1].replace(/\\(.)/g, '$1');
  if (!/[%\x80-\xff]/.test(value)) return value;
  const raw = value.replace(/%([0-9A-Fa-f]{2})/g, (_, digits) => String.fromCharCode(parseInt(digits, 16)));
  const octets = Buffer.from(raw, 'latin1');
  return isUtf8(octets) ? octets.toString('utf8') : raw;
}

function isRecord(value) {
  return value !== null && typeof value === 'object' && !Array.isArray(value);
}

module.exports = { ATTRIBUTES, DIRECT_SOURCE, DIRECT_TYPE, INVOKE_PREFIX, InvalidEvent, START_TYPE, decode, describeRejected, isForm, unquote };
