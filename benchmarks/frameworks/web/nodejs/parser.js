'use strict';
// A web function with two interfaces: node:http, for functions-framework, and the Fetch API.

exports.handler = (request, response) => response.setHeader('content-type', 'text/plain').end('Hello');
exports.worker = { fetch: () => new Response('Hello') };
