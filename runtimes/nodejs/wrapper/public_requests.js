'use strict';
// Admits or rejects each request on its headers, before the body is read.
//
// Requests by a public address are never events, and may need a token or a signature. Signatures are those of
// https://www.standardwebhooks.com, as for the platform's events.

const { createHmac, timingSafeEqual } = require('node:crypto');
const { Clients, setHeader } = require('./clients');
const { ORIGINAL_HOST, Origin, Origins } = require('./request_origins');
const { HEALTH, RESERVED_PREFIX, errorResponse } = require('./routes');
const { hasBody } = require('./server');
const { InvalidSettings } = require('./settings');

const TOKEN = /^[!-~]{16,}$/;
const KEY = /^whsec_(?:[A-Za-z0-9+/]{4}){6,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/;
const SIGNATURE = /^v1,[A-Za-z0-9+/]{43}=$/;
const TOLERANCE_SECONDS = 300;
const METHOD_OVERRIDES = ['x-http-method', 'x-http-method-override', 'x-method-override'];
const UNKNOWN_HOST = 'this function does not serve this host; list your own domains in FUNCTION_EXTRA_HOSTS';

/**
 * Throws InvalidSettings for tokens or keys that are missing or easy to guess.
 * `isApplication`: the handler is a web application, which answers CORS preflights itself.
 */
class Guard {
  #origins;
  #isWeb;
  #isApplication;
  #tokens;
  #keys;
  #admitted;
  #clients;

  constructor(settings, env, isApplication) {
    this.#origins = new Origins(settings, env);
    this.#isWeb = settings.web;
    this.#clients = new Clients(env);
    this.#isApplication = isApplication;
    this.#tokens = readSecrets(env, 'FUNCTION_TOKEN_FROM', TOKEN, 'tokens of at least 16 characters');
    const keys = readSecrets(env, 'FUNCTION_SIGNATURE_FROM', KEY, 'whsec_ followed by at least 18 bytes in base64');
    this.#keys = keys.map((key) => Buffer.from(key.slice('whsec_'.length), 'base64'));
    this.#admitted = { sharedDomain: this.#origins.sharedDomain };
  }

  /** Return the conditions on which a request is served, or the response that ends it; see Server. */
  admit(request, path) {
    const { headers } = request;
    const origin = this.#origins.classify(headers);
    if (origin === Origin.UNKNOWN) return errorResponse(403, UNKNOWN_HOST);
    this.#clients.identify(request, origin === Origin.INTERNAL);
    const isDirect = origin === Origin.INTERNAL && !('x-forwarded-for' in headers);
    if (this.#isWeb && !isDirect && path.startsWith(`${RESERVED_PREFIX}/`) && path !== `${RESERVED_PREFIX}/`) {
      // Not 404, which the control plane would mistake for a response from the gateway.
      return errorResponse(403, `paths under ${RESERVED_PREFIX}/ are reserved for the platform and not served through the gateway`);
    }
    if (origin === Origin.INTERNAL) return this.#admitted;
    if (!this.#isWeb && (HEALTH.has(path) || path === '/metrics')) return errorResponse(403, 'health and metrics endpoints are not available on a public URL');
    if (/^application\/cloudevents/i.test(headers['content-type']) || Object.keys(headers).some((name) => /^ce[-_]/.test(name))) {
      return errorResponse(403, 'CloudEvents are not accepted on a public URL; send them to the platform');
    }
    if (ORIGINAL_HOST in headers) setHeader(request, 'host', headers[ORIGINAL_HOST]); // hide the cluster-local host
    return this.#authenticate(request);
  }

  #authenticate(request) {
    const { headers } = request;
    if (!(this.#tokens.length || this.#keys.length) || this.#hasToken(headers)) return this.#admitted;
    if (isPreflight(request)) return this.#isApplication ? { ...this.#admitted, isPreflight: true } : allowPreflight(headers);
    const signatures = this.#keys.length ? offeredSignatures(headers) : [];
    if (signatures.length) return { ...this.#admitted, verify: (body) => this.#verify(headers, signatures, body) };
    return this.#unauthorized();
  }

  #unauthorized() {
    const cors = ['Access-Control-Allow-Origin', '*']; // without it, a web page sees only a network error
    if (!this.#tokens.length) return errorResponse(401, 'send a valid Standard Webhooks signature that is at most 5 minutes old', ...cors);
    return errorResponse(401, 'send a valid token in the `Authorization: Bearer` header', 'WWW-Authenticate', 'Bearer', ...cors);
  }

  #hasToken({ authorization = '' }) {
    return contains(this.#tokens, /^bearer (.*)$/i.exec(authorization)?.[1] ?? '');
  }

  /** Return the rejection of a body that none of the signatures is valid for. */
  #verify({ 'webhook-id': id, 'webhook-timestamp': timestamp }, signatures, body) {
    const sign = (key) => createHmac('sha256', key).update(`${id}.${timestamp}.`, 'latin1').update(body).digest('base64');
    return this.#keys.some((key) => contains(signatures, `v1,${sign(key)}`)) ? undefined : this.#unauthorized();
  }
}

/** Compare in constant time. */
function contains(candidates, text) {
  return candidates.some(
    (candidate) => candidate.length === text.length && timingSafeEqual(Buffer.from(candidate, 'latin1'), Buffer.from(text, 'latin1')),
  );
}

/** Return the signatures that may be valid, as far as the headers show. */
function offeredSignatures({ 'webhook-id': id, 'webhook-timestamp': timestamp = '', 'webhook-signature': signatures = '' }) {
  const isRecent = /^\d+$/.test(timestamp) && Math.abs(timestamp - Date.now() / 1000) <= TOLERANCE_SECONDS;
  return id && isRecent ? signatures.split(/\s/).filter((signature) => SIGNATURE.test(signature)) : [];
}

function isPreflight({ method, headers }) {
  const hasPreflightHeaders = method === 'OPTIONS' && headers.origin && headers['access-control-request-method'];
  return hasPreflightHeaders && !hasBody(headers) && !METHOD_OVERRIDES.some((name) => name in headers);
}

/**
 * Respond to a preflight without running the handler, which may ignore the method. This grants nothing: the next
 * request still needs a token, and its response needs the handler's CORS headers.
 */
function allowPreflight({ 'access-control-request-method': method, 'access-control-request-headers': names = '' }) {
  const headers = ['Access-Control-Allow-Origin', '*', 'Access-Control-Allow-Methods', method, 'Access-Control-Allow-Headers', names];
  return { status: 200, headers, body: '' };
}

/** Return the space-separated secrets in the variable that a setting names. */
function readSecrets(env, setting, pattern, allowed) {
  const name = env[setting];
  if (!name) return [];
  const values = (env[name] ?? '').trim().split(/\s+/);
  if (values.every((value) => pattern.test(value))) return values;
  throw new InvalidSettings(`${name} is not a valid secret for the public URL; expected ${allowed}, separated by spaces`);
}

module.exports = { Guard };
