'use strict';
// Decodes text, and bodies that are compressed with gzip. No I/O. Loaded on first use.

const { isUtf8 } = require('node:buffer');
const { gunzipSync } = require('node:zlib');
const { MAX_DELIVERY_BYTES } = require('./limits');

/** Characters from 0x80 to 0x9f: some versions of Node.js leave them as in latin-1 (nodejs/node#56542). */
const WINDOWS_1252 = '€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ';
const CHARSET = /charset\s*=\s*["']?([\w.:-]+)/i;

/** Remove the content encoding from a body. Throws on failure, with `status` set if the encoding is unsupported. */
function decompress(body, encoding) {
  if (/^(?:identity)?$/i.test(encoding)) return body;
  if (!/^(?:x-)?gzip$/i.test(encoding)) {
    const message = `content-encoding '${encoding.slice(0, 40)}' is not supported; send the body uncompressed or use gzip`;
    throw Object.assign(new Error(message), { status: 415 });
  }
  try {
    return gunzipSync(body, { maxOutputLength: MAX_DELIVERY_BYTES });
  } catch ({ code }) {
    if (code === 'ERR_BUFFER_TOO_LARGE') throw new Error(`the body exceeds ${MAX_DELIVERY_BYTES} bytes after decompression`);
    if (code === 'Z_BUF_ERROR') throw new Error('content-encoding is gzip, but the body is truncated');
    throw new Error('content-encoding is gzip, but the body is not valid gzip data');
  }
}

/** Decode a body with the charset of its content type, by default UTF-8. Return the bytes if that is impossible. */
function decodeText(body, contentType) {
  const charset = CHARSET.exec(contentType)?.[1].toLowerCase() ?? 'utf-8';
  if (['utf-8', 'utf8', 'us-ascii'].includes(charset)) return isUtf8(body) ? body.toString() : body;
  try {
    const isBigEndian = charset === 'utf-16' && body[0] === 0xfe && body[1] === 0xff;
    const decoder = new TextDecoder(isBigEndian ? 'utf-16be' : charset, { fatal: true });
    const text = decoder.decode(body);
    if (decoder.encoding !== 'windows-1252') return text;
    return text.replace(/[\x80-\x9f]/g, (character) => WINDOWS_1252[character.charCodeAt(0) - 0x80]);
  } catch {
    return body;
  }
}

module.exports = { decodeText, decompress };
