'use strict';
// Removes the values of named fields from an invocation before it is stored, as runtimes/python/wrapper/masks.py does.
// Pure, and linear in time.

const { parse, stringifyAsSent } = require('./exact_json');
const { Replacer } = require('./text_search');

const MASKED = 'masked';
const MIN_SEARCH_LENGTH = 4; // shorter strings occur in too many others
const MAX_NESTING = 4; // levels of JSON inside strings; each level doubles the escapes, so deeper strings are masked whole
const PARAMETER = /(^|[?&])([\w.-]+)=([^&]*)/g;

/** Mask the named fields and the secrets in a record. If there are names, non-JSON bodies are dropped. */
function maskInvocation(record, names, secrets) {
  const requests = record.requests ?? [];
  const strings = [
    ...(record.subject ? [[record, 'subject', 'subject']] : []),
    ...Object.keys(record.headers).map((name) => [record.headers, name, name.replace(/^ce-/, '')]),
    ...(record.error ? [[record.error, 'message', '']] : []),
    ...requests.flatMap((request) => [[request, 'url', ''], [request, 'body', '']]),
  ];
  const bodies = [[record, 'body'], [record, 'answer'], ...requests.map((request) => [request, 'answer'])].filter(([holder, key]) => holder[key]);

  const mask = new Mask(names, secrets);
  for (const [holder, key, name] of strings) mask.collect(holder[key], mask.isMaskedField(name), 0);
  for (const [holder, key] of bodies) mask.collectFromJson(holder[key], 0);
  for (const [holder, key, name] of strings) holder[key] = mask.apply(holder[key], mask.isMaskedField(name), 0);
  for (const [holder, key] of bodies) mask.applyToBody(holder, key);
  return record;
}

/** Collect from every part of an invocation first, then apply. */
class Mask {
  #names;
  #values;
  #shortest = Infinity;
  #replacer = null;

  constructor(names, secrets) {
    this.#names = new Set(names.length ? [...names, 'data_base64'] : []);
    this.#values = new Set();
    for (const secret of secrets) this.#add(secret);
  }

  /** Return whether the values of a field are masked. */
  isMaskedField(name) {
    return this.#names.has(name.toLowerCase());
  }

  /** Remember the strings of masked fields. */
  collect(value, isMasked, nesting) {
    if (typeof value === 'string') {
      if (isMasked) this.#add(value);
      else if (nesting < MAX_NESTING && mayBeJson(value)) this.collectFromJson(value, nesting + 1);
    } else if (Array.isArray(value)) {
      for (const item of value) this.collect(item, isMasked, nesting);
    } else if (typeof value === 'object' && value) {
      for (const key of Object.keys(value)) this.collect(value[key], isMasked || this.isMaskedField(key), nesting);
    }
  }

  /** Remember them from a string, if that is JSON. */
  collectFromJson(text, nesting) {
    try {
      this.collect(parse(text), false, nesting);
    } catch {
      // it has no fields
    }
  }

  /** Mask a body in place. Remove it if it is not JSON and field names are configured. */
  applyToBody(holder, key) {
    try {
      holder[key] = stringifyAsSent(this.apply(parse(holder[key]), false, 0));
    } catch {
      if (this.#names.size) delete holder[key];
      else if (typeof holder[key] === 'string') holder[key] = this.#replace(holder[key]);
    }
  }

  /** Return a masked value. Objects are changed in place. */
  apply(value, isMasked, nesting) {
    if (typeof value === 'string') {
      if (isMasked) return MASKED;
      return mayBeJson(value) ? this.#applyToJson(value, nesting) : this.#replace(value);
    }
    if (Array.isArray(value)) return value.map((item) => this.apply(item, isMasked, nesting));
    if (typeof value !== 'object' || !value) return isMasked && (typeof value === 'number' || typeof value === 'bigint') ? 0 : value;
    const keys = Object.keys(value);
    let hasMaskedKey = false;
    for (let index = 0; index < keys.length; index++) {
      const key = keys[index];
      value[key] = this.apply(value[key], isMasked || this.isMaskedField(key), nesting);
      hasMaskedKey ||= this.#replace(key) !== key;
    }
    return hasMaskedKey ? Object.fromEntries(this.#maskKeys(keys).map((key, index) => [key, value[keys[index]]])) : value;
  }

  #add(value) {
    if (value.length < MIN_SEARCH_LENGTH || value === MASKED) return;
    this.#values.add(value);
    this.#shortest = Math.min(this.#shortest, value.length);
  }

  /** Mask a string that may hold JSON, as the `body` of a response for a gateway does. */
  #applyToJson(text, nesting) {
    if (nesting === MAX_NESTING || this.#values.has(text)) return MASKED;
    try {
      const inner = parse(text);
      const before = stringifyAsSent(inner);
      const maskedJson = stringifyAsSent(this.apply(inner, false, nesting + 1));
      return maskedJson === before ? text : maskedJson;
    } catch (error) {
      return error instanceof SyntaxError ? this.#replace(text) : MASKED; // else it is too deep for the stack
    }
  }

  /** Return an object's keys masked. Keys that would collide are numbered: masked, masked-2. */
  #maskKeys(keys) {
    const renamed = keys.map((key) => (this.isMaskedField(key) ? key : this.#replace(key)));
    const usedKeys = new Set(keys.filter((key, index) => key === renamed[index]));
    const counts = new Map();
    return renamed.map((base, index) => {
      if (base === keys[index]) return base;
      let key = base;
      while (usedKeys.has(key)) {
        counts.set(base, (counts.get(base) ?? 1) + 1);
        key = `${base}-${counts.get(base)}`;
      }
      usedKeys.add(key);
      return key;
    });
  }

  /** Return a string without the collected values, and without the values of masked query parameters. */
  #replace(text) {
    const result = text.length < this.#shortest ? text : (this.#replacer ??= this.#makeReplacer()).replace(text);
    if (!result.includes('=')) return result;
    return result.replace(PARAMETER, (match, before, name) => (this.isMaskedField(name) ? `${before}${name}=${MASKED}` : match));
  }

  #makeReplacer() {
    const inUrls = [...this.#values].map((item) => encodeURIComponent(item.toWellFormed()));
    const inForms = inUrls.map((item) => item.replaceAll('%20', '+'));
    return new Replacer(new Set([...this.#values, ...inUrls, ...inForms]), MASKED);
  }
}

function mayBeJson(text) {
  return text[0] === '{' || text[0] === '[';
}

module.exports = { maskInvocation };
