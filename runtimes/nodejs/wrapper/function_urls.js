'use strict';
// Converts requests to AWS Lambda function URL events (version 2.0), and handler results to responses.
// With HANDLER_PAYLOAD_FORMAT=1.0, the format is that of API Gateway's REST APIs instead.
//
// https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html

const { isUtf8 } = require('node:buffer');
const { unescape } = require('node:querystring');
const { parse } = require('./exact_json');

const TEXT = /^(?:text\/|[^;]*[/+](?:json|xml|javascript|yaml)\s*(?:;|$))/i;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;
const DEFAULT = '$default';
const IS_FORMAT_1 = process.env.HANDLER_PAYLOAD_FORMAT === '1.0';
const FRAMING_HEADERS = /^(?:connection|content-length|keep-alive|transfer-encoding)$/i;
const RESPONSE_FORMAT_HINT = 'statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string';

/** Return whether a body is text. As on AWS, other bodies, including forms, are base64-encoded. */
function isText(contentType, body) {
  return TEXT.test(contentType ?? '') && isUtf8(body);
}

/** Return the event for a request. */
function buildEvent(request, context) {
  const event = buildFormat2(request, context);
  return IS_FORMAT_1 ? toFormat1(event, request) : event;
}

function buildFormat2({ method, path, headers: { cookie = '', ...headers }, body, caller }, context) {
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

/** Return the event of a REST API with one proxy resource. Only a body that is not UTF-8 is encoded. */
function toFormat1({ rawQueryString, requestContext }, { method, path, headers, body }) {
  const { accountId, apiId, domainName, domainPrefix, requestId, stage, http, time, timeEpoch } = requestContext;
  const query = new Map();
  for (const [name, value] of new URLSearchParams(rawQueryString)) query.set(name, [...(query.get(name) ?? []), value]);
  const mapValues = (entries, convert) => Object.fromEntries([...entries].map(([name, value]) => [name, convert(value)]));
  const proxy = http.path.slice(1);
  const resource = proxy ? '/{proxy+}' : '/';
  const isBase64Encoded = !isUtf8(body);
  return {
    version: '1.0',
    resource,
    path,
    httpMethod: method,
    headers: { ...headers },
    multiValueHeaders: mapValues(Object.entries(headers), (value) => [value].flat()),
    queryStringParameters: query.size ? mapValues(query, (values) => values.at(-1)) : null,
    multiValueQueryStringParameters: query.size ? Object.fromEntries(query) : null,
    pathParameters: proxy ? { proxy } : null,
    stageVariables: null,
    requestContext: {
      accountId, apiId, domainName, domainPrefix, requestId, stage, path,
      httpMethod: method,
      identity: { sourceIp: http.sourceIp, userAgent: http.userAgent },
      protocol: http.protocol,
      requestTime: time,
      requestTimeEpoch: timeEpoch,
      resourcePath: resource,
    },
    body: body.length ? body.toString(isBase64Encoded ? 'base64' : 'utf8') : null,
    isBase64Encoded,
  };
}

/** Send a handler's JSON result as the response. Throws if the result is not a valid response. */
function writeResponse(response, result) {
  const value = parse(result);
  const fields = value?.statusCode === undefined ? { statusCode: 200, body: stringify(value) } : value;
  const [text, isEncoded] = [stringify(fields.body ?? ''), fields.isBase64Encoded === true];
  if (isEncoded && !BASE64.test(text)) throw new Error("isBase64Encoded is true, but the response body is not valid base64");
  setHead(response, fields, 'application/json');
  response.end(Buffer.from(text, isEncoded ? 'base64' : 'utf8'));
}

/** Set the status, headers and cookies that a handler has chosen. Throws if they are not valid. */
function setHead(response, fields, contentType) {
  const [status, cookies] = [fields.statusCode, fields.cookies ?? []];
  const headers = [fields.headers ?? {}, (IS_FORMAT_1 && fields.multiValueHeaders) || {}];
  const isStatus = Number.isInteger(status) && status >= 200 && status <= 599;
  if (!isStatus || headers.some((each) => typeof each !== 'object' || Array.isArray(each)) || !Array.isArray(cookies)) {
    throw new Error(`the handler returned an invalid HTTP response: ${RESPONSE_FORMAT_HINT}`);
  }
  response.statusCode = status;
  response.setHeader('content-type', contentType);
  for (const [name, value] of headers.flatMap(Object.entries)) if (!FRAMING_HEADERS.test(name)) response.setHeader(name, [value].flat().map(stringify));
  for (const cookie of cookies) response.appendHeader('set-cookie', stringify(cookie));
}

function stringify(value) {
  return typeof value === 'string' ? value : JSON.stringify(value);
}

module.exports = { writeResponse, buildEvent, isText, setHead };
