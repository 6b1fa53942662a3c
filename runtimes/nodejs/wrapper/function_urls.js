'use strict';
// Converts requests to AWS Lambda function URL events (version 2.0), and handler results to responses.
//
// https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html

const { isUtf8 } = require('node:buffer');
const { unescape } = require('node:querystring');

const TEXT = /^(?:text\/|[^;]*[/+](?:json|xml|javascript|yaml)\s*(?:;|$))/i;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const DEFAULT = '$default';
const FRAMING_HEADERS = /^(?:connection|content-length|keep-alive|transfer-encoding)$/i;
const RESPONSE_FORMAT_HINT = 'statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string';

/** Return whether a body is text. As on AWS, other bodies, including forms, are base64-encoded. */
function isText(contentType, body) {
  return TEXT.test(contentType ?? '') && isUtf8(body);
}

/** Return the event for a request. */
function buildEvent({ method, path, headers: { cookie = '', ...headers }, body, caller }, context) {
  const cookies = cookie.split(';').map((pair) => pair.trim()).filter(Boolean);
  const rawQueryString = /\?(.*)/.exec(caller.url)?.[1] ?? '';
  const query = new Map();
  for (const [name, value] of new URLSearchParams(rawQueryString)) {
    query.set(name, query.has(name) ? `${query.get(name)},${value}` : value);
  }
  const now = new Date();
  const [, day, month, year, time] = now.toUTCString().split(' ');
  const isBase64Encoded = body.length > 0 && !isText(headers['content-type'], body);
  const { host = '', 'user-agent': userAgent = '' } = headers;
  return {
    version: '2.0',
    routeKey: DEFAULT,
    rawPath: path,
    rawQueryString,
    ...(cookies.length && { cookies }),
    headers,
    ...(query.size && { queryStringParameters: Object.fromEntries(query) }),
    requestContext: {
      accountId: 'anonymous',
      apiId: context.functionName,
      domainName: host,
      domainPrefix: host.split('.', 1)[0],
      http: { method, path: unescape(path), protocol: 'HTTP/1.1', sourceIp: caller.socket.remoteAddress, userAgent },
      requestId: context.invocationId,
      routeKey: DEFAULT,
      stage: DEFAULT,
      time: `${day}/${month}/${year}:${time} +0000`,
      timeEpoch: now.getTime(),
    },
    ...(body.length && { body: body.toString(isBase64Encoded ? 'base64' : 'utf8') }),
    isBase64Encoded,
  };
}

/** Send a handler's JSON result as the response. Throws if the result is not a valid response. */
function writeResponse(response, result) {
  const value = JSON.parse(result);
  const fields = value?.statusCode === undefined ? { statusCode: 200, body: stringify(value) } : value;
  const [status, headers, cookies, text] = [fields.statusCode, fields.headers ?? {}, fields.cookies ?? [], stringify(fields.body ?? '')];
  const isEncoded = fields.isBase64Encoded === true;
  const isStatus = Number.isInteger(status) && status >= 200 && status <= 599;
  if (!isStatus || typeof headers !== 'object' || Array.isArray(headers) || !Array.isArray(cookies)) {
    throw new Error(`the handler returned an invalid HTTP response: ${RESPONSE_FORMAT_HINT}`);
  }
  if (isEncoded && !BASE64.test(text)) throw new Error("isBase64Encoded is true, but the response body is not valid base64");
  response.statusCode = status;
  response.setHeader('content-type', 'application/json');
  for (const [name, headerValue] of Object.entries(headers)) if (!FRAMING_HEADERS.test(name)) response.setHeader(name, [headerValue].flat().map(stringify));
  for (const cookie of cookies) response.appendHeader('set-cookie', stringify(cookie));
  response.end(Buffer.from(text, isEncoded ? 'base64' : 'utf8'));
}

function stringify(value) {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

module.exports = { writeResponse, buildEvent, isText };
