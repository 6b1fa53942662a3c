'use strict';
// Removes the values of the function's secrets from errors and logs.
// runtimes/python/wrapper/secret_values.py explains the rules.

const REDACTED = '[redacted]';
const MIN_CHARACTERS = 8;
const URL_PARTS = [/:\/\/[^/:@]*:([^/]+)@/, /^(?:http|ws)s?:\/\/[^/?]+([/?]\S+)/];
const SPELLINGS = (process.env.KNATIVE_LAMBDA_SECRETS ?? '')
  .split(',')
  .flatMap((name) => listSpellings(process.env[name] ?? ''))
  .sort((a, b) => b.length - a.length);
const BYTE_SPELLINGS = SPELLINGS.map((spelling) => Buffer.from(spelling).toString('latin1'));
const HAS_SECRETS = SPELLINGS.length > 0;

/** Return a text without the values of secrets. */
function redactSecrets(text) {
  return SPELLINGS.reduce((redacted, spelling) => redacted.replaceAll(spelling, REDACTED), String(text));
}

/** As redactSecrets, for UTF-8 that was decoded as Latin-1. */
function redactBytes(text) {
  return BYTE_SPELLINGS.reduce((redacted, spelling) => redacted.replaceAll(spelling, REDACTED), text);
}

/** Return the forms in which errors quote a value. */
function listSpellings(value) {
  const spellings = [value, ...value.split('\n')]
    .flatMap((part) => [part.trim(), ...URL_PARTS.map((pattern) => pattern.exec(part)?.[1] ?? '')])
    .filter((part) => part.length >= MIN_CHARACTERS)
    .flatMap((part) => {
      const formEncoded = String(new URLSearchParams({ '': part })).slice(1);
      const inspected = part.replaceAll('\\', '\\\\'); // as console.log shows it in an object
      return [part, inspected, JSON.stringify(part).slice(1, -1), encodeURI(part), encodeURIComponent(part), formEncoded];
    });
  return [...new Set(spellings)];
}

module.exports = { BYTE_SPELLINGS, HAS_SECRETS, redactBytes, redactSecrets };
