// A handler's context for unit tests. To update this file, run `kn-lambda init . --update`.

const MAX_EVENT_BYTES = 10 * 1024 * 1024 + 64 * 1024;
const MAX_ATTRIBUTES_BYTES = 64 * 1024;
const MAX_ATTRIBUTES = 200;
const PLATFORM_TYPE = /^(io\.knative\.lambda\.|network\.notifi\.lambda\.|dev\.knative\.sources\.ping$)/;
const RESPONSE_TYPE = /^(io\.knative\.lambda\.response\.(success|error|timeout)|network\.notifi\.lambda\.parser\.complete)$/;
const TIME = /^(\d{4}-\d\d-\d\d)T([01]\d|2[0-3]):[0-5]\d:([0-5]\d|60)(\.\d+)?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$/i;

class EmitError extends Error {
  name = "EmitError";

  constructor(message, retryable = false) {
    super(message);
    this.retryable = retryable;
  }
}

// A replacer for JSON.stringify that rejects the values whose content JSON would lose.
function requireJson(key, value) {
  const original = this[key];
  const isOpaque = value?.[Symbol.toStringTag] || value instanceof Error || value instanceof RegExp;
  const isLost =
    (typeof value === "number" && !Number.isFinite(value)) ||
    (original instanceof Date && value === null) ||
    ArrayBuffer.isView(original) ||
    (typeof value === "object" && isOpaque && Object.keys(value).length === 0);
  if (isLost) throw new Error(`JSON cannot hold the value of "${key}"`);
  return typeof value === "bigint" ? String(value) : value;
}

function isTime(value) {
  const day = typeof value === "string" && TIME.exec(value)?.[1];
  return Boolean(day) && new Date(day).toJSON()?.startsWith(day);
}

// Returns what is allowed for an attribute, or nothing if its value is valid.
function findAllowedValues(name, value) {
  const isString = typeof value === "string" && !/[\p{Cc}\p{Cs}]/u.test(value);
  if (name === "time") return !isTime(value) && "a timestamp with a time zone, such as 2026-01-31T12:00:00Z";
  if (name === "datacontenttype") {
    const isMediaType = isString && /^(?!application\/cloudevents)[\w.+-]+\/[ -~]+$/i.test(value);
    return !isMediaType && "a media type such as application/json, whose data holds no events";
  }
  if (["id", "source", "type", "subject", "dataschema"].includes(name)) {
    return !(isString && value) && "a non-empty string without control characters";
  }
  const isValid = isString || Number.isInteger(value) || typeof value === "boolean";
  return !isValid && "an integer, a boolean, or a string without control characters";
}

// Throws an error if the platform would reject an event.
function checkEvent(type, data, attributes) {
  const encoded = data instanceof Uint8Array ? Buffer.from(data).toString("base64") : data;
  const given = Object.entries(attributes ?? {}).filter(([, value]) => value !== undefined && value !== null);
  const json = JSON.stringify({ data: encoded, ...Object.fromEntries(given), specversion: "1.0", type: type ?? null }, requireJson);
  if (Buffer.byteLength(json) > MAX_EVENT_BYTES) throw new Error(`the event exceeds ${MAX_EVENT_BYTES} bytes`);
  const members = Object.entries(JSON.parse(json)).filter(([name]) => name !== "data" && name !== "data_base64");
  for (const [name, value] of members) {
    if (!/^[a-z0-9]+$/.test(name)) throw new Error(`"${name}" is not a valid attribute name; allowed: a-z and 0-9`);
    if (name === "deadletter" || (name === "holdsevents" && !RESPONSE_TYPE.test(type))) {
      throw new Error(`${name}: this attribute is reserved for the platform; remove it`);
    }
    const allowed = findAllowedValues(name, value);
    if (allowed) throw new Error(`${name}: ${JSON.stringify(value).slice(0, 80)} is not allowed; allowed: ${allowed}`);
  }
  if (/[%"]|^\s|\s$/.test(type)) throw new Error("type: remove percent signs, quotes and surrounding spaces");
  if (PLATFORM_TYPE.test(type) && !RESPONSE_TYPE.test(type)) throw new Error("type: a function can publish only custom events");
  if (members.length > MAX_ATTRIBUTES) throw new Error(`the event has ${members.length} attributes; allowed: ${MAX_ATTRIBUTES}`);
  // The platform carries these four as ASCII JSON.
  const escape = (value) => JSON.stringify(value).slice(1, -1).replace(/[^ -~]/g, "\\u0000");
  const texts = members.map(([name, value]) => name + (["id", "source", "type", "subject"].includes(name) ? escape(value) : value));
  if (Buffer.byteLength(texts.join("")) > MAX_ATTRIBUTES_BYTES) {
    throw new Error(`the attributes exceed ${MAX_ATTRIBUTES_BYTES} bytes; move values to the data`);
  }
}

// Returns a context for an event with these attributes. It rejects invalid events, and publishes nothing.
// Its `emitted` lists the events of its `emit`, and from now on those of the `emit` in kn-lambda.cjs.
export function createContext(event = {}) {
  const emitted = [];
  async function emit(type, data, attributes) {
    try {
      checkEvent(type, data, attributes);
    } catch (error) {
      throw new EmitError(`cannot publish ${type}: ${error.message}`);
    }
    emitted.push({ type, data, ...attributes });
    return attributes?.id ?? `emitted-${emitted.length}`;
  }
  globalThis.knLambda = { emit, EmitError };
  return {
    event: { id: "event-1", source: "test", type: "test.event", extensions: {}, ...event },
    functionName: "test",
    thirdPartyId: "test",
    parserId: "test",
    invocationId: "invocation-1",
    correlationId: event.id ?? "event-1",
    metadata: {},
    coldStart: false,
    signal: new AbortController().signal,
    logger: { debug: console.debug, info: console.info, warning: console.warn, error: console.error },
    emit,
    emitted,
    remainingSeconds: () => 60,
  };
}
