'use strict';
// Removes the response headers that a public function must not send.

const { ServerResponse } = require('node:http');
const logs = require('./logs');

const ADMISSION = Symbol('admission');
const DOMAIN_NAME = /^[a-z0-9_.-]*$/;
const PREFLIGHT_HEADERS = /^(?:allow$|date$|vary$|access-control-)/;

/**
 * Have a response filtered when its head is written, which node:http always does by `writeHead`.
 * The methods are the response's own, because Express replaces its prototype.
 */
function filterHeaders(response, admission) {
  response[ADMISSION] = admission;
  response.writeHead = writeHead;
  response.writeHeader = writeHead;
}

function writeHead(status, reason, headers) {
  const { isPreflight, sharedDomain } = this[ADMISSION];
  const hasReason = typeof reason === 'string';
  store(this, hasReason ? headers : (headers ?? reason));
  if (isPreflight) restrictToCors(this);
  else if (this.hasHeader('set-cookie')) dropSharedCookies(this, sharedDomain);
  ServerResponse.prototype.writeHead.call(this, status, hasReason ? reason : undefined);
  if (isPreflight) this.flushHeaders();
  return this;
}

/** Add the headers that `writeHead` was given, in any of its three forms, to those that were set before. */
function store(response, headers) {
  if (!headers) return;
  let pairs = Array.isArray(headers) ? headers : Object.entries(headers);
  if (pairs.length && !Array.isArray(pairs[0])) pairs = headers.flatMap((name, index) => (index % 2 ? [] : [[name, headers[index + 1]]]));
  for (const [name] of pairs) response.removeHeader(name);
  // A copy, since appendHeader would add to the application's own array.
  for (const [name, value] of pairs) response.appendHeader(name, Array.isArray(value) ? [...value] : value);
}

function restrictToCors(response) {
  for (const name of response.getHeaderNames()) if (!PREFLIGHT_HEADERS.test(name)) response.removeHeader(name);
  // The response ends with its headers, but the application may keep running. Close the connection so that no request
  // waits.
  response.setHeader('content-length', 0).setHeader('connection', 'close');
  response._hasBody = false; // as node:http marks responses to HEAD; it then discards what is written
}

function dropSharedCookies(response, sharedDomain) {
  const cookies = [response.getHeader('set-cookie')].flat().map(String);
  const allowed = cookies.filter((cookie) => !isShared(cookie, sharedDomain));
  if (allowed.length === cookies.length) return;
  response.setHeader('set-cookie', allowed);
  logs.write('warning', 'wrapper', 'dropped a cookie for the domain that all functions share; remove its Domain attribute');
}

/** Return whether a browser may send a cookie to other functions. */
function isShared(cookie, sharedDomain) {
  return cookie.toLowerCase().split(';').slice(1).some((attribute) => {
    const [name, ...value] = attribute.split('=');
    if (name.trim() !== 'domain') return false;
    const domain = value.join('=').trim().split('.').filter(Boolean).join('.');
    // Browsers decode escapes and Unicode in a domain, so only plain names can be compared.
    return !DOMAIN_NAME.test(domain) || `.${sharedDomain}`.endsWith(`.${domain}`);
  });
}

module.exports = { filterHeaders };
