'use strict';
// The size limits of the platform. automation/events/size_limits.py defines and explains them.

const MAX_EVENT_BYTES = 10 * 1024 * 1024 + 64 * 1024; // an event that a function publishes
const MAX_RESULT_BYTES = 8176 * 1024; // a handler's result for an event
const MAX_DELIVERY_BYTES = MAX_EVENT_BYTES + 16 * 1024; // a request's body, also after decompression
const MAX_HEADER_BYTES = 256 * 1024; // the request line and headers together

module.exports = { MAX_DELIVERY_BYTES, MAX_EVENT_BYTES, MAX_HEADER_BYTES, MAX_RESULT_BYTES };
