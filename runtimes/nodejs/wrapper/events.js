'use strict';
// Requests to events: CloudEvents 1.0 over HTTP, binary and structured mode, and plain JSON. Pure.
//
// A request with none of the `ce-` headers is a direct call: its body is the data, or has it as `payload` and nothing
// else. The `io.knative.lambda.invoke.*` events wrap their data in `payload`; it is taken out, their `invocationId`,
// `correlationId` and `metadata` (`deadlineAt`, `traceId`, `spanId`) are honoured. One that comes by the Broker is a
// `parser.start` whose extension `invocation` says what it was.

const { isUtf8 } = require('node:buffer');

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

/** The request holds no event; the message lists every problem. The sender's fault, never worth a retry. */
class InvalidEvent extends Error {
  constructor(message, status = 400) {
    super(message);
    this.status = status; // 415: the body is packed by what is not read here
  }
}

/** Takes any name, `__proto__` too, and is as fast as other objects, which those without a prototype are not. */
function Attributes() {}
Attributes.prototype = { __proto__: null };

/**
 * Decode a request: { envelope, data } and of an invocation event also { invocationId, correlationId, metadata,
 * deadlineAt (milliseconds since 1970), traceparent }. `headers` have names in lower case, `newId` makes an id for an event that has none of its own. Throws InvalidEvent.
 */
function decode(headers, body, newId) {
  // eventing-rabbitmq drops a content type that is an AMQP property.
  const contentType = headers['content-type'] || ('ce-specversion' in headers ? JSON_DATA : '');
  const mediaType = contentType === JSON_DATA ? contentType : mediaTypeOf(contentType);
  const encoding = headers['content-encoding'];
  if (encoding !== undefined && isText(mediaType)) {
    body = explained(() => require('./body_encodings').unpacked(body, encoding));
  }
  const call =
    mediaType === 'application/cloudevents+json'
      ? structured(body)
      : binaryOrPlain(headers, mediaType, body, newId);
  const { source, type, extensions } = call.envelope;
  if (type.startsWith(INVOKE_PREFIX) && isRecord(call.data) && Object.hasOwn(call.data, 'payload')) {
    if (source === DIRECT_SOURCE && Object.keys(call.data).length > 1) return call;
    if (call.data.isBase64Encoded === true) {
      call.data.payload = base64(call.data.payload, 'isBase64Encoded is true, but the payload is not valid base64');
    }
    return unwrapped(call.envelope, call.data);
  }
  return type === START_TYPE && extensions.invocation !== undefined ? restored(call) : call;
}

/** Say whether a request holds a form, and is no event. */
function isForm({ headers, body }) {
  return !('ce-specversion' in headers) && body.length > 0 && FORM_TYPE.test(headers['content-type']);
}

/** Return what a request that is refused says of its event, as far as that can be read: it is in the log. */
function described(headers, body, newId) {
  let given = Object.entries(headers).filter(([name]) => name.startsWith('ce-'));
  given = given.map(([name, value]) => [name.slice(3), unquote(value)]);
  if (/^application\/cloudevents\+json/i.test(headers['content-type'] ?? '')) {
    try {
      given = Object.entries(json(body) ?? {}).filter(([, value]) => typeof value === 'string');
    } catch {} // which is why it is refused
  }
  const found = Object.fromEntries(given);
  return { id: found.id || newId(), source: found.source ?? '', type: found.type ?? '', extensions: found };
}

/** Return the call that an event stands for which had to take its function's address to get here. */
function restored({ envelope, data }) {
  const said = json(Buffer.from(envelope.extensions.invocation));
  if (!isRecord(said)) throw new InvalidEvent('the invocation attribute must be a JSON object');
  for (const name of ['id', 'source', 'type']) if (typeof said[name] === 'string') envelope[name] = said[name];
  if ('subject' in said) envelope.subject = text(said.subject); // of an event that the function asked for; null: it had none
  return unwrapped(envelope, { ...said, payload: data });
}

function mediaTypeOf(contentType) {
  const mediaType = contentType.split(';', 1)[0].trim().toLowerCase();
  if (mediaType.startsWith('application/cloudevents') && mediaType !== 'application/cloudevents+json') {
    throw new InvalidEvent(`content type '${mediaType}': batches are not supported; send one event per request as application/cloudevents+json`);
  }
  return mediaType;
}

function text(value) {
  return typeof value === 'string' && value ? value : undefined;
}

function unwrapped(envelope, data) {
  const ids = { invocationId: text(data.invocationId), correlationId: text(data.correlationId) };
  const metadata = data.metadata ?? {};
  if (!isRecord(metadata)) throw new InvalidEvent('metadata must be a JSON object');
  const traceparent = `00-${metadata.traceId}-${metadata.spanId}-01`;
  return { envelope, data: data.payload, ...ids, metadata, deadlineAt: timeOf(metadata.deadlineAt), traceparent };
}

/** Return a time of RFC 3339 in milliseconds since 1970, undefined for none. */
function timeOf(value) {
  if (value === undefined || value === null) return undefined;
  const found = typeof value === 'string' && RFC_3339.test(value) ? Date.parse(value) : NaN;
  if (Number.isNaN(found) || !isDay(value.slice(0, 10))) {
    const shown = String(value).slice(0, 40);
    throw new InvalidEvent(
      `metadata.deadlineAt is '${shown}'; expected an RFC 3339 timestamp, such as 2026-01-31T12:00:00Z`,
    );
  }
  return found;
}

/** Say whether a valid date is one that its month has: JavaScript takes February 30 for March 2. */
function isDay(date) {
  return new Date(date).toISOString().startsWith(date);
}

function binaryOrPlain(headers, mediaType, body, newId) {
  const data = content(body, mediaType, headers['content-type']);
  const attributes = new Attributes();
  let found = false;
  for (const name in headers) {
    if (name.startsWith('ce-')) {
      attributes[BY_HEADER[name] ?? name.slice(3)] = unquote(headers[name]);
      found = true;
    }
  }
  if (!found) {
    if (mediaType === 'text/plain' && body.length && isObject(data)) {
      // As browsers send it where code names no type.
      throw new InvalidEvent("content type 'text/plain': the body is JSON; send it as application/json");
    }
    const ids = { specversion: '1.0', id: newId(), source: DIRECT_SOURCE, type: DIRECT_TYPE };
    return { envelope: { ...ids, datacontenttype: mediaType || JSON_DATA, extensions: {} }, data };
  }
  if (mediaType) attributes.datacontenttype = mediaType;
  return { envelope: envelopeOf(attributes, 'the header ce-'), data };
}

/** Say whether a body is read here; bytes reach the handler as they were sent. */
function isText(mediaType) {
  return mediaType.startsWith('text/') || JSON_TYPE.test(mediaType);
}

/** Return what a function returns; its errors are those of the sender. */
function explained(read, prefix = '') {
  try {
    return read();
  } catch (error) {
    throw new InvalidEvent(prefix + error.message, error.status);
  }
}

/** Return JSON's value, a text, or the bytes of anything else. */
function content(body, mediaType, contentType) {
  if (!body.length || JSON_TYPE.test(mediaType)) return json(body);
  if (FORM_TYPE.test(mediaType) || !MEDIA_TYPE.test(mediaType)) {
    throw new InvalidEvent(
      `content type '${mediaType}': the body must be JSON (application/json or application/cloudevents+json), ` +
        'text (text/plain) or binary (application/octet-stream)',
    );
  }
  if (!mediaType.startsWith('text/')) return body;
  if (isUtf8(body)) return body.toString('utf8');
  return explained(() => require('./body_encodings').textOf(body, contentType), `content type '${mediaType}': `);
}

function isObject(text) {
  try {
    return text.trimStart().startsWith('{') && isRecord(JSON.parse(text));
  } catch {
    return false;
  }
}

function structured(body) {
  const document = json(body);
  if (!isRecord(document)) throw new InvalidEvent('a structured event must be a JSON object');
  const { data, data_base64: encoded = null, ...rest } = document;
  const envelope = envelopeOf(texts(rest), 'the attribute ');
  if (encoded === null) return { envelope, data };
  if ((data ?? null) !== null) throw new InvalidEvent('data and data_base64 are mutually exclusive');
  const { datacontenttype: contentType } = envelope;
  const mediaType = contentType.split(';', 1)[0].trim().toLowerCase();
  return { envelope, data: content(base64(encoded, 'data_base64 is not valid base64'), mediaType, contentType) };
}

function texts(document) {
  const found = new Attributes();
  for (const [name, value] of Object.entries(document)) {
    if (typeof value === 'string' || typeof value === 'boolean' || Number.isInteger(value)) {
      found[name] = String(value);
    } else if (value !== null) {
      throw new InvalidEvent(`the attribute '${name}' must be a string, an integer or a boolean`);
    }
  }
  return found;
}

function envelopeOf(attributes, place) {
  const problems = [];
  for (const name of REQUIRED) if (!attributes[name]) problems.push(`${place}${name} is missing or empty`);
  const version = attributes.specversion;
  if (version && version !== '1.0') {
    problems.push(`specversion is '${version.slice(0, 20)}'; only 1.0 is supported`);
  }
  const envelope = { datacontenttype: JSON_DATA, extensions: {} };
  for (const name in attributes) {
    if (KNOWN.has(name)) envelope[name] = attributes[name];
    else if (name === 'data') problems.push(`${place}data is not allowed; send the data in the body`);
    else if (ATTRIBUTE_NAME.test(name)) envelope.extensions[name] = attributes[name];
    else problems.push(`'${name.slice(0, 80)}' is not a valid attribute name (use a-z and 0-9)`);
  }
  if (problems.length) throw new InvalidEvent(problems.join('; '));
  return envelope;
}

function base64(encoded, refusal) {
  if (typeof encoded !== 'string' || encoded.length % 4 || !BASE64.test(encoded)) throw new InvalidEvent(refusal);
  return Buffer.from(encoded, 'base64');
}

/** Parse strictly: UTF-8, with a byte order mark or without; an empty body is no data, which is undefined. */
function json(body) {
  if (!isUtf8(body)) throw new InvalidEvent('the body is not JSON: it is not UTF-8');
  const text = body.toString('utf8').replace(/^\ufeff/, '');
  if (!text) return undefined;
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new InvalidEvent(`the body is not JSON: ${error.message}`);
  }
}

/**
 * Return the text of an attribute, whose octets came as latin-1: percent-encoded, or UTF-8 as it is.
 * The binding wants the first, and Knative sends the second. Either may stand in double quotes.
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

module.exports = { ATTRIBUTES, DIRECT_SOURCE, DIRECT_TYPE, InvalidEvent, decode, described, isForm, unquote };
