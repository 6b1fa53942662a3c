'use strict';
// Removes the values of the function's secrets from errors and logs.
// runtimes/python/wrapper/secret_values.py explains the rules.

const REDACTED = '[redacted]';
const MIN_CHARACTERS = 8;
const MIN_PIECE_CHARACTERS = 16;
const SEPARATORS = [/[\s,;|"'()<>[\]{}]/, /[=&:]/, /[/?#@.]/];
const URL_PARTS = [/:\/\/[^/:@]*:([^/]+)@/, /(?:http|ws)s?:\/\/[^/?,;\s]+([/?]\S+)/];
const JSON_STRING = /"[^"\\]*(?:\\.[^"\\]*)*"/g;
const JSON_TOKEN = new RegExp(String.raw`${JSON_STRING.source}|(?:[-+.\w]|\[redacted\])+`, 'g');
const SAMPLE_LENGTH = 4;
const SAMPLE_STEP = MIN_CHARACTERS - SAMPLE_LENGTH + 1;
const VALUES = (process.env.KNATIVE_LAMBDA_SECRETS ?? '').split(',').map((name) => process.env[name] ?? '');
const SPELLINGS = [...new Set(VALUES.flatMap(listParts).flatMap(listSpellings))];
const INDEX = indexSpellings();

/** Return a text without the values of secrets. The cost does not grow with their number. */
function redactSecrets(value) {
  const text = String(value);
  if (!INDEX.size) return text;
  const found = new Set();
  for (let position = 0; position < text.length; position += SAMPLE_STEP) {
    for (const [offset, spelling] of INDEX.get(text.slice(position, position + SAMPLE_LENGTH)) ?? []) {
      if (text.startsWith(spelling, position - offset)) found.add(spelling);
    }
  }
  return [...found].sort((a, b) => b.length - a.length).reduce((redacted, spelling) => redacted.replaceAll(spelling, REDACTED), text);
}

/** As redactSecrets, but a JSON object stays one. */
function redactLine(line) {
  const redacted = redactSecrets(line);
  if (redacted === line || !line.startsWith('{') || parseJson(line) === undefined) return redacted;
  const json = toJson(redacted);
  return json.startsWith('{') ? json : `{"message": ${JSON.stringify(redacted)}}`;
}

/** As redactSecrets, for a JSON value, which stays one. */
function redactJson(json) {
  const redacted = redactSecrets(json);
  return redacted === json ? json : toJson(redacted);
}

/** Return redacted JSON with a string for each redacted number or object. If that is invalid, return it all as a string. */
function toJson(redacted) {
  const quoted = redacted.replace(JSON_TOKEN, (token) => (token[0] !== '"' && token.includes(REDACTED) ? `"${token}"` : token));
  return parseJson(quoted) === undefined ? JSON.stringify(redacted) : quoted;
}

/** Return what is redacted of a value. */
function listParts(value) {
  if (!value) return [];
  const strings = (value.match(JSON_STRING) ?? []).map((string) => parseJson(string)?.toWellFormed() ?? '');
  let pieces = [value, ...strings];
  for (const separator of SEPARATORS) pieces = [...new Set(pieces.flatMap((piece) => [piece, ...piece.split(separator)]))];
  const inUrls = pieces.flatMap((piece) => URL_PARTS.flatMap((pattern) => pattern.exec(piece)?.[1] ?? []));
  const decoded = inUrls.map((part) => require('node:querystring').unescape(part));
  const unclosed = value.trimEnd().replace(/}$/, ''); // printed_lines.js inserts a field before the last brace
  return [value, unclosed, ...value.split('\n'), ...inUrls, ...decoded, ...pieces.filter((piece) => piece.length >= MIN_PIECE_CHARACTERS)]
    .map((part) => part.trim())
    .filter((part) => part.length >= MIN_CHARACTERS);
}

/** Return the forms in which errors quote a part, also as the relay reads them, with one character for each byte. */
function listSpellings(part) {
  const formEncoded = String(new URLSearchParams({ '': part })).slice(1);
  const inspected = part.replaceAll('\\', '\\\\'); // as console.log shows it in an object
  const spellings = [part, inspected, JSON.stringify(part).slice(1, -1), encodeURI(part), encodeURIComponent(part), formEncoded];
  return spellings.flatMap((spelling) => [spelling, Buffer.from(spelling).toString('latin1')]);
}

/** Return the spellings by the samples at their end, with each sample's offset. */
function indexSpellings() {
  const index = new Map();
  for (const spelling of SPELLINGS) {
    for (let offset = spelling.length - MIN_CHARACTERS; offset <= spelling.length - SAMPLE_LENGTH; offset++) {
      const sample = spelling.slice(offset, offset + SAMPLE_LENGTH);
      if (!index.has(sample)) index.set(sample, []);
      index.get(sample).push([offset, spelling]);
    }
  }
  return index;
}

function parseJson(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

module.exports = { SPELLINGS, redactJson, redactLine, redactSecrets };
