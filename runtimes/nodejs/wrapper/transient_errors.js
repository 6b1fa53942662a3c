'use strict';
// Recognizes the temporary errors of common client libraries by their codes, without loading them.
// Such lists are never complete, so these are closed. For other libraries, there is `retries: {errors: all}`.

// A lost connection, a read-only server after a failover, a conflict, too many clients, or a shutdown.
const SQLSTATE = /^(?:080..|25006|40001|40P01|53300|55P03|57P0[1235])$/;
const MYSQL_ERRORS = [1040, 1053, 1203, 1205, 1213, 1836, 1927, 4031];
const REDIS_REPLY = /^(?:BUSY|CLUSTERDOWN|LOADING|MASTERDOWN|READONLY|TRYAGAIN) |^ERR max number of clients/;
const GRPC_CODES = [4, 8, 10, 14]; // DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED, UNAVAILABLE
const JSON_RPC_LIMIT_EXCEEDED = -32005;
// AWS sends most of these with status 400.
const AWS_CODE =
  /Throttl|ThroughputExceeded|^(?:RequestLimitExceeded|RequestTimeout|SlowDown|TooManyRequests|TransactionConflict|TransactionInProgress)/;

/** Return whether a server has said that the same request may succeed later. */
function hasTransientCode(error) {
  const { code, errno, sqlState } = error.original ?? error; // Sequelize has the driver's error there
  if (error.$metadata) return AWS_CODE.test(error.name) || isTransientStatus(error.$metadata.httpStatusCode);
  if (sqlState !== undefined) return MYSQL_ERRORS.includes(errno);
  if (code === JSON_RPC_LIMIT_EXCEEDED || (GRPC_CODES.includes(code) && 'details' in error)) return true;
  if ((typeof code === 'string' && SQLSTATE.test(code)) || REDIS_REPLY.test(error.message)) return true;
  const response = error.response ?? error;
  return Boolean(response.headers) && isTransientStatus(response.status ?? response.statusCode);
}

function isTransientStatus(status) {
  return status === 408 || status === 429 || status >= 500;
}

module.exports = { hasTransientCode };
