// Formats numbers and times. The locale is fixed, to match the rest of the text.

/** @typedef {number | string} Time Milliseconds since 1970, or RFC 3339 text. */

/** @type {(options: Intl.NumberFormatOptions) => (n: number) => string} */
const numbers = (options) => new Intl.NumberFormat('en-US', options).format;
const significant = numbers({ maximumSignificantDigits: 3 });

export const count = numbers({ maximumFractionDigits: 0 });
export const compact = numbers({ notation: 'compact', maximumSignificantDigits: 3 });
/** @type {(n: number, noun: string, nouns?: string) => string} */
export const plural = (n, noun, nouns = `${noun}s`) => `${count(n)} ${n === 1 ? noun : nouns}`;
/** @type {(text: string) => string} */
export const sentence = (text) => text[0].toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');

/** @type {(bytes: number) => string} */
export function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  const n = bytes / 1024 ** power;
  return `${n >= 1000 ? count(n) : significant(n)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** @type {(ms: number) => string} */
export function millis(ms) {
  if (ms >= 1000) return `${significant(ms / 1000)} s`;
  return `${significant(ms < 1 ? Math.round(ms * 1000) / 1000 : ms)} ms`;
}

/**
 * duration returns the two largest units, as in "3h 20m".
 * @type {(seconds: number) => string}
 */
export function duration(seconds) {
  const s = Math.max(0, Math.round(seconds));
  const parts = [[Math.floor(s / 86400), 'd'], [Math.floor(s / 3600) % 24, 'h'], [Math.floor(s / 60) % 60, 'm'], [s % 60, 's']];
  const first = parts.findIndex(([n]) => n);
  return first < 0 ? '0s' : parts.slice(first, first + 2).filter(([n]) => n).map((part) => part.join('')).join(' ');
}

/**
 * between returns the duration from one time to another.
 * @type {(from: Time, to: Time) => string}
 */
export const between = (from, to) => duration((new Date(to).getTime() - new Date(from).getTime()) / 1000);

/** @type {(n: number) => string} */
const twoDigits = (n) => String(n).padStart(2, '0');

/**
 * date returns a local time with its offset from UTC, in a form that raftkv restore --until accepts.
 * @type {(time: Time) => string}
 */
export function date(time) {
  const offset = -new Date(time).getTimezoneOffset();
  const local = new Date(new Date(time).getTime() + offset * 60_000).toISOString();
  const zone = `${offset < 0 ? '-' : '+'}${twoDigits(Math.floor(Math.abs(offset) / 60))}:${twoDigits(Math.abs(offset) % 60)}`;
  return `${local.slice(0, 10)} ${local.slice(11, 19)} ${offset ? zone : 'UTC'}`;
}

/**
 * instant is like date, with milliseconds.
 * @type {(time: number) => string}
 */
export const instant = (time) => date(time).replace(/:\d\d(?= )/, `$&.${String(time % 1000).padStart(3, '0')}`);

const [firstEntryTime, lastEntryTime] = [Date.UTC(2000, 0), Date.UTC(2100, 0)];

/**
 * entryTime returns the time in a stream ID, or null if the ID is more likely a number that an application chose.
 * @type {(id: string) => string | null}
 */
export function entryTime(id) {
  const time = parseInt(id, 10);
  return time >= firstEntryTime && time < lastEntryTime ? instant(time) : null;
}

/** @type {(time: Time) => string} */
export const clock = (time) => date(time).slice(11);
/**
 * minute has no zone, and is only for the axis of a chart.
 * @type {(time: Time) => string}
 */
export const minute = (time) => date(time).slice(11, 16);

/** @type {<T>(list: T[], get?: (item: T) => number) => number} */
export const sum = (list, get = Number) => list.reduce((total, item) => total + get(item), 0);
/** @type {<T>(list: T[], get?: (item: T) => number) => number} */
export const max = (list, get = Number) => list.reduce((largest, item) => Math.max(largest, get(item)), 0);
