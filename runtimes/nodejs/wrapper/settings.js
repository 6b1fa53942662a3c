'use strict';
// The wrapper's settings, read once from the environment. Names, units and limits match the Python wrapper
// (runtimes/python/wrapper/settings.py).

const { MAX_DELIVERY_BYTES } = require('./limits');

const LEVELS = ['debug', 'info', 'warning', 'error'];
const MIN_DRAIN_SECONDS = 30;
const REPLY_SECONDS = 5; // for sending the response after an invocation times out
const WEB = /^web:/; // prefixes the handler of a web function

class InvalidSettings extends Error {}

/**
 * Return the settings. Durations are in seconds, sizes in bytes.
 * Throws InvalidSettings with every problem found.
 */
function readSettings(env) {
  const problems = [];
  const number = (name, fallback, low, high, isInteger = true) => {
    if (!env[name]) return fallback;
    const value = /^[+-]?[0-9.]+(e[+-]?[0-9]+)?$/i.test(env[name]) ? Number(env[name]) : NaN;
    if (!(value >= low && value <= high) || (isInteger && !Number.isInteger(value))) {
      problems.push(`${name} is '${env[name]}'; expected a number from ${low} to ${high}`);
    }
    return value;
  };
  const choice = (name, ...allowed) => {
    const text = env[name] || allowed[0];
    if (!allowed.includes(text)) problems.push(`${name} is '${text}'; allowed values: ${allowed.join(', ')}`);
    return text;
  };
  const flag = (name) => choice(name, 'false', 'true') === 'true';
  const required = (name, ...aliases) => {
    const setName = [name, ...aliases].find((candidate) => env[candidate]);
    if (!setName) problems.push(`${name} is not set; the platform sets it when it deploys the function`);
    return setName ? env[setName] : '';
  };
  const timeoutSeconds = number('TIMEOUT_SECONDS', 60, 0.01, 604_800, false);
  const settings = {
    functionName: required('FUNCTION_NAME', 'K_SERVICE'),
    functionNamespace: required('FUNCTION_NAMESPACE'),
    thirdPartyId: env.THIRD_PARTY_ID || '',
    parserId: env.PARSER_ID || '',
    knativeRevision: env.K_REVISION || '',
    handler: (env.HANDLER || 'parser.handler').replace(WEB, ''),
    web: WEB.test(env.HANDLER),
    host: env.HOST || undefined, // without one, Node.js listens on IPv4, and on IPv6 if the kernel supports it
    port: number('PORT', 8080, 0, 65535),
    timeoutSeconds,
    drainSeconds: number('DRAIN_SECONDS', Math.max(MIN_DRAIN_SECONDS, timeoutSeconds + REPLY_SECONDS), 0, 3600, false),
    maxConcurrency: number('MAX_CONCURRENCY', 100, 1, 10_000),
    maxBodyBytes: number('MAX_BODY_BYTES', MAX_DELIVERY_BYTES, 1, 1024 ** 3),
    logLevel: level(env.LOG_LEVEL, problems),
    handlerEvent: choice('HANDLER_EVENT', 'mixed', 'data'),
    hasAwsVariables: flag('HANDLER_AWS_VARIABLES'),
    durable: choice('DURABLE', 'false', 'true', 'replays'),
    durableUrl: env.AWS_ENDPOINT_URL_LAMBDA || '',
    reportContext: flag('REPORT_CONTEXT'),
    reportRejected: flag('REPORT_REFUSED'),
  };
  if (settings.web && settings.durable !== 'false') {
    problems.push('a durable function cannot serve HTTP requests; remove spec.durable or spec.http');
  }
  if (problems.length) throw new InvalidSettings(problems.join('; '));
  return Object.freeze(settings);
}

function level(text, problems) {
  const name = (text || 'info').toLowerCase();
  const value = name === 'warn' ? 'warning' : name;
  if (!LEVELS.includes(value)) problems.push(`LOG_LEVEL is '${text}'; allowed values: ${LEVELS.join(', ')}`);
  return value;
}

module.exports = { InvalidSettings, LEVELS, readSettings };
