'use strict';
// Requests as the events of AWS Lambda's function URLs, version 2.0, and results as their answers. Pure.
//
// https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html

const { isUtf8 } = require('node:buffer');
const { unescape } = require('node:querystring');

const TEXT = /^(?:text\/|[^;]*[/+](?:json|xml|javascript|yaml)\s*(?:;|$))/i;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const DEFAULT = '$default';
const OF_SERVER = /^(?:connection|content-length|keep-alive|transfer-encoding)$/i;
const ALLOWED = 'statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string';

/** Say whether a body is a text; others are base64 in JSON, and so are forms, as at AWS. */
function isText(contentType, body) {
  return TEXT.test(contentType ?? '') && isUtf8(body);
}

/** Return the event for a request. */
function eventOf({ method, path, headers: { cookie = '', ...headers }, body, caller }, context) {
  const cookies = cookie.split(';').map((each) => each.trim()).filter(Boolean);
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

/** Answer with a handler's result, which is JSON. Throws if it describes no answer. */
function answer(response, result) {
  const value = JSON.parse(result);
  const said = value?.statusCode === undefined ? { statusCode: 200, body: textOf(value) } : value;
  const [status, headers, cookies, text] = [said.statusCode, said.headers ?? {}, said.cookies ?? [], textOf(said.body ?? '')];
  const isEncoded = said.isBase64Encoded === true;
  const isStatus = Number.isInteger(status) && status >= 200 && status <= 599;
  if (!isStatus || typeof headers !== 'object' || Array.isArray(headers) || !Array.isArray(cookies)) {
    throw new Error(`the handler returned an invalid HTTP response: ${ALLOWED}`);
  }
  if (isEncoded && !BASE64.test(text)) throw new Error("isBase64Encoded is true, but the response body is not valid base64");
  response.statusCode = status;
  response.setHeader('content-type', 'application/json');
  for (const [name, each] of Object.entries(headers)) if (!OF_SERVER.test(name)) response.setHeader(name, textOf(each));
  for (const each of cookies) response.appendHeader('set-cookie', textOf(each));
  response.end(Buffer.from(text, isEncoded ? 'base64' : 'utf8'));
}

function textOf(value) {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

module.exports = { answer, eventOf, isText };
