'use strict';
// Removes the values of the function's secrets from the text of errors.
// runtimes/python/wrapper/secret_values.py explains the rules.

const REDACTED = '[redacted]';
const MIN_CHARACTERS = 8;
const URL_PARTS = [/:\/\/[^/:@]*:([^/]+)@/, /^(?:http|ws)s?:\/\/[^/?]+([/?]\S+)/];
const SPELLINGS = (process.env.KNATIVE_LAMBDA_SECRETS ?? '')
  .split(',')
  .flatMap((name) => listSpellings(process.env[name] ?? ''))
  .sort((a, b) => b.length - a.length);

/** Return a text without the values of secrets. */
function redactSecrets(text) {
  return SPELLINGS.reduce((redacted, spelling) => redacted.replaceAll(spelling, REDACTED), String(text));
}

/** Return the forms in which errors quote a value. */
function listSpellings(value) {
  const spellings = [value, ...value.split('\n')]
    .flatMap((part) => [part.trim(), ...URL_PARTS.map((pattern) => pattern.exec(part)?.[1] ?? '')])
    .filter((part) => part.length >= MIN_CHARACTERS)
    .flatMap((part) => {
      const formEncoded = String(new URLSearchParams({ '': part })).slice(1);
      return [part, JSON.stringify(part).slice(1, -1), encodeURI(part), encodeURIComponent(part), formEncoded];
    });
  return [...new Set(spellings)];
}

module.exports = { redactSecrets };
