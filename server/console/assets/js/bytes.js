// Keys and values are "byte strings": JavaScript strings with one character, 0 to 255, per byte.
// This module converts them to and from what people read and type, without loss.

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** @type {(bytes: string) => Uint8Array<ArrayBuffer>} */
export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let i = 0; i < bytes.length; i++) array[i] = bytes.charCodeAt(i);
  return array;
}

/**
 * fromText returns the UTF-8 encoding of text.
 * @type {(text: string) => string}
 */
export function fromText(text) {
  const array = encoder.encode(text);
  let bytes = '';
  for (let i = 0; i < array.length; i += 8192) bytes += String.fromCharCode(...array.subarray(i, i + 8192));
  return bytes;
}

/**
 * toText decodes UTF-8, and replaces invalid bytes.
 * @type {(bytes: string) => string}
 */
export function toText(bytes) {
  return /[\x80-\xff]/.test(bytes) ? decoder.decode(toArray(bytes)) : bytes;
}

// Matches one well-formed multi-byte character, or one byte that is not printable ASCII.
const special = new RegExp([
  '[\\xc2-\\xdf][\\x80-\\xbf]',
  '(?:\\xe0[\\xa0-\\xbf]|[\\xe1-\\xec\\xee\\xef][\\x80-\\xbf]|\\xed[\\x80-\\x9f])[\\x80-\\xbf]',
  '(?:\\xf0[\\x90-\\xbf]|[\\xf1-\\xf3][\\x80-\\xbf]|\\xf4[\\x80-\\x8f])[\\x80-\\xbf]{2}',
  '[^ -\\[\\]-~]',
].join('|'), 'g');

// These characters could make two different keys look alike, or reorder the text around them.
const invisible = /[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}]/u;

/** @type {Record<string, string>} */
const named = { '\\': '\\\\', '\n': '\\n', '\r': '\\r', '\t': '\\t' };
/** @type {(char: string) => string} */
const hex = (char) => char.charCodeAt(0).toString(16).padStart(2, '0');

/**
 * escape returns one line of visible text, which unescape turns back into the same bytes.
 * @type {(bytes: string) => string}
 */
export function escape(bytes) {
  return bytes.replace(special, (match) => {
    const char = match.length > 1 && toText(match);
    if (char && !invisible.test(char)) return char;
    return named[match] ?? [...match].map((byte) => `\\x${hex(byte)}`).join('');
  });
}

/**
 * unescape keeps unknown escapes as they are, so that a glob pattern's \* passes through.
 * @type {(text: string) => string}
 */
export function unescape(text) {
  return fromText(text).replace(/\\(?:x([0-9a-fA-F]{2})|[\\nrt])/g, (match, code) => (
    code ? String.fromCharCode(parseInt(code, 16)) : controls[match[1]] ?? match[1]));
}

/**
 * isText reports whether bytes survive a text area, which rewrites carriage returns.
 * @type {(bytes: string) => boolean}
 */
export function isText(bytes) {
  return !/[\x00-\x08\x0b-\x1f\x7f]/.test(bytes) && fromText(toText(bytes)) === bytes;
}

/**
 * quote returns bytes as an argument for the command console.
 * @type {(bytes: string) => string}
 */
export function quote(bytes) {
  const text = escape(bytes);
  return /^[^\s"'\\]+$/.test(text) ? text : `"${text.replaceAll('"', '\\"')}"`;
}

/**
 * split parses a command line with the quoting rules of redis-cli. It throws if a quote is open.
 * @type {(line: string) => string[]}
 */
export function split(line) {
  const word = /[ \t\r\n]*(?:([^ \t\r\n"']*)(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)')|([^ \t\r\n"']+))(?=[ \t\r\n]|$)/sy;
  const bytes = fromText(line.trim());
  const args = [];
  while (word.lastIndex < bytes.length) {
    const match = word.exec(bytes);
    if (!match) throw new Error('A quote is not closed, or is not followed by a space.');
    const [, prefix, double, single, bare] = match;
    args.push(bare ?? prefix + (double === undefined ? single.replaceAll("\\'", "'") : unquote(double)));
  }
  return args;
}

/** @type {Record<string, string>} */
const controls = { a: '\x07', b: '\b', n: '\n', r: '\r', t: '\t' };
/** @type {Record<string, string>} */
const goControls = { ...controls, f: '\f', v: '\v' };

/** @type {(bytes: string) => string} */
function unquote(bytes) {
  return bytes.replace(/\\(?:x([0-9a-fA-F]{2})|(.))/gs, (_, code, char) => (
    code ? String.fromCharCode(parseInt(code, 16)) : controls[char] ?? char));
}

/**
 * fromGoString decodes a quoted Go string.
 * @type {(quoted: string) => string}
 */
export function fromGoString(quoted) {
  const body = fromText(quoted.slice(1, quoted.lastIndexOf('"')));
  return body.replace(/\\(?:x(..)|u(.{4})|U(.{8})|(.))/gs, (_, byte, short, long, char) => {
    if (char) return goControls[char] ?? char;
    return byte ? String.fromCharCode(parseInt(byte, 16)) : fromText(String.fromCodePoint(parseInt(short ?? long, 16)));
  });
}

/**
 * hexDump formats bytes like hexdump -C, with addresses from offset and width bytes in a line.
 * @type {(bytes: string, offset: number, width: number) => string}
 */
export function hexDump(bytes, offset, width) {
  const lines = [];
  for (let i = 0; i < bytes.length; i += width) {
    const row = bytes.slice(i, i + width);
    const address = (offset + i).toString(16).padStart(8, '0');
    lines.push(`${address}  ${[...row].map(hex).join(' ').padEnd(3 * width - 1)}  ${row.replace(/[^ -~]/g, '.')}`);
  }
  return lines.join('\n');
}
