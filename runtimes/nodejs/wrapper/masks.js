'use strict';
// Removes the values of named fields from an invocation before it is stored, as runtimes/python/wrapper/masks.py does.
// Pure, and linear in time.

const { Replacer } = require('./text_search');

const MASKED = 'masked';
const SHORTEST = 4; // shorter strings are parts of too many others to be looked for
const MAX_NESTING = 4; // levels of JSON inside strings; each level doubles the escapes, so deeper strings are masked whole
const PARAMETER = /(^|[?&])([\w.-]+)=([^&]*)/g;

/** Return a call without these fields' values and these strings. With names, only JSON bodies are kept. */
function masked(call, names, secrets) {
  const requests = call.requests ?? [];
  const texts = [
    ...(call.subject ? [[call, 'subject', 'subject']] : []),
    ...Object.keys(call.headers).map((name) => [call.headers, name, name.replace(/^ce-/, '')]),
    ...(call.error ? [[call.error, 'message', '']] : []),
    ...requests.flatMap((request) => [[request, 'url', ''], [request, 'body', '']]),
  ];
  const bodies = [[call, 'body'], [call, 'answer'], ...requests.map((request) => [request, 'answer'])].filter(([holder, key]) => holder[key]);

  const mask = new Mask(names, secrets);
  for (const [holder, key, name] of texts) mask.collect(holder[key], mask.hides(name), 0);
  for (const [holder, key] of bodies) mask.collectFromJson(holder[key], 0);
  for (const [holder, key, name] of texts) holder[key] = mask.apply(holder[key], mask.hides(name), 0);
  for (const [holder, key] of bodies) mask.applyToBody(holder, key);
  return call;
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

  /** Say whether the values of a field are masked. */
  hides(name) {
    return this.#names.has(name.toLowerCase());
  }

  /** Remember the strings of masked fields. */
  collect(value, hides, nesting) {
    if (typeof value === 'string') {
      if (hides) this.#add(value);
      else if (nesting < MAX_NESTING && mayBeJson(value)) this.collectFromJson(value, nesting + 1);
    } else if (Array.isArray(value)) {
      for (const each of value) this.collect(each, hides, nesting);
    } else if (typeof value === 'object' && value) {
      for (const key of Object.keys(value)) this.collect(value[key], hides || this.hides(key), nesting);
    }
  }

  /** Remember them from a string, if that is JSON. */
  collectFromJson(text, nesting) {
    try {
      this.collect(JSON.parse(text), false, nesting);
    } catch {
      // it has no fields
    }
  }

  /** Mask a body in its place; remove one in which fields cannot be found. */
  applyToBody(holder, key) {
    try {
      holder[key] = JSON.stringify(this.apply(JSON.parse(holder[key]), false, 0));
    } catch {
      if (this.#names.size) delete holder[key];
      else if (typeof holder[key] === 'string') holder[key] = this.#replace(holder[key]);
    }
  }

  /** Return a value masked. Objects are changed in their place. */
  apply(value, hides, nesting) {
    if (typeof value === 'string') {
      if (hides) return MASKED;
      return mayBeJson(value) ? this.#applyToJson(value, nesting) : this.#replace(value);
    }
    if (Array.isArray(value)) return value.map((each) => this.apply(each, hides, nesting));
    if (typeof value !== 'object' || !value) return hides && typeof value === 'number' ? 0 : value;
    const keys = Object.keys(value);
    let hasMaskedKey = false;
    for (let index = 0; index < keys.length; index++) {
      const key = keys[index];
      value[key] = this.apply(value[key], hides || this.hides(key), nesting);
      hasMaskedKey ||= this.#replace(key) !== key;
    }
    return hasMaskedKey ? Object.fromEntries(this.#maskKeys(keys).map((key, index) => [key, value[keys[index]]])) : value;
  }

  #add(value) {
    if (value.length < SHORTEST || value === MASKED) return;
    this.#values.add(value);
    this.#shortest = Math.min(this.#shortest, value.length);
  }

  /** Mask a string that may hold JSON, as the `body` of a response for a gateway does. */
  #applyToJson(text, nesting) {
    if (nesting === MAX_NESTING || this.#values.has(text)) return MASKED;
    try {
      const inner = JSON.parse(text);
      const before = JSON.stringify(inner);
      const hidden = JSON.stringify(this.apply(inner, false, nesting + 1));
      return hidden === before ? text : hidden;
    } catch (error) {
      return error instanceof SyntaxError ? this.#replace(text) : MASKED; // else it is too deep for the stack
    }
  }

  /** Return an object's keys masked. Keys that would collide are numbered: masked, masked-2. */
  #maskKeys(keys) {
    const renamed = keys.map((key) => (this.hides(key) ? key : this.#replace(key)));
    const taken = new Set(keys.filter((key, index) => key === renamed[index]));
    const counts = new Map();
    return renamed.map((base, index) => {
      if (base === keys[index]) return base;
      let key = base;
      while (taken.has(key)) {
        counts.set(base, (counts.get(base) ?? 1) + 1);
        key = `${base}-${counts.get(base)}`;
      }
      taken.add(key);
      return key;
    });
  }

  /** Return a string without the collected values, and without the values of masked query parameters. */
  #replace(text) {
    const result = text.length < this.#shortest ? text : (this.#replacer ??= this.#makeReplacer()).replace(text);
    if (!result.includes('=')) return result;
    return result.replace(PARAMETER, (found, before, name) => (this.hides(name) ? `${before}${name}=${MASKED}` : found));
  }

  #makeReplacer() {
    const inUrls = [...this.#values].map((each) => encodeURIComponent(each.toWellFormed()));
    const inForms = inUrls.map((each) => each.replaceAll('%20', '+'));
    return new Replacer(new Set([...this.#values, ...inUrls, ...inForms]), MASKED);
  }
}

function mayBeJson(text) {
  return text[0] === '{' || text[0] === '[';
}

module.exports = { masked };
