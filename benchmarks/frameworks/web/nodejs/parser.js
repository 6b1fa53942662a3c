'use strict';
// A web function by both interfaces: node:http's, as functions-framework has it, and the web's own.

exports.handler = (request, response) => response.setHeader('content-type', 'text/plain').end('Hello');
exports.worker = { fetch: () => new Response('Hello') };
