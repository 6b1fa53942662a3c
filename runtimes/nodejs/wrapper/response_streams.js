'use strict';
// Response streaming for handlers that use AWS Lambda's `awslambda.streamifyResponse`.
//
// A web request gets each chunk as it is written. For an event, the chunks together are the invocation's result.

const { isUtf8 } = require('node:buffer');
const { Writable } = require('node:stream');
const { finished } = require('node:stream/promises');
const { parse } = require('./exact_json');
const { setHead } = require('./function_urls');

/** The HTTP responses of web requests, by invocation context. */
const responses = new WeakMap();

/** The handler's second argument. */
class ResponseStream extends Writable {
  head; // the status, headers and cookies from HttpResponseStream.from
  #contentType = 'application/octet-stream';
  #response;
  #chunks = [];

  constructor(response) {
    super();
    this.#response = response;
    response?.once('close', () => this.writableEnded || this.destroy());
  }

  setContentType(contentType) {
    this.#contentType = contentType;
  }

  _write(chunk, encoding, callback) {
    if (this.#response) this.#send('write', chunk, callback);
    else callback(void this.#chunks.push(chunk));
  }

  _final(callback) {
    if (this.#response) this.#send('end', '', callback);
    else callback();
  }

  #send(method, chunk, callback) {
    const response = this.#response;
    try {
      if (!response.headersSent) setHead(response, { statusCode: 200, ...this.head }, this.#contentType);
      if (response.writableEnded || response.destroyed) this.destroy(); // after a timeout or a disconnect
      else response[method](chunk, () => callback());
    } catch (error) {
      callback(error);
    }
  }

  /** Return the result for an event. */
  result() {
    const body = Buffer.concat(this.#chunks);
    const statusCode = this.head?.statusCode ?? 200;
    if (!isUtf8(body)) return { statusCode, body: body.toString('base64'), isBase64Encoded: true };
    try {
      return { statusCode, body: parse(body) };
    } catch {
      return { statusCode, body: body.toString() };
    }
  }
}

/** Adapt a handler of (event, responseStream, context) to an ordinary one. */
function streamifyResponse(handler) {
  return async (event, context) => {
    const response = responses.get(context);
    const stream = new ResponseStream(response);
    const run = async () => handler(event, stream, context);
    try {
      await Promise.all([finished(stream), run()]);
    } catch (error) {
      if (!response?.destroyed) throw error; // a client that disconnects is not a failure
    }
    return response ? null : stream.result();
  };
}

module.exports = { responses, streamifyResponse };
