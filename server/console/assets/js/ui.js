// Components that several views share.

import { escape } from './bytes.js';
import { h, patch } from './dom.js';
import { toFailure } from './failure.js';
import { entryTime } from './format.js';
import { icon } from './icons.js';

/**
 * @import { Attributes, Child } from './dom.js'
 * @import { Failure } from './failure.js'
 * @import { IconName } from './icons.js'
 * @typedef {'ok' | 'warn' | 'bad' | 'accent' | false} Tone
 * @typedef {(event: Event) => unknown} Handler
 */

/**
 * A Column of a table. hidden hides only its title.
 * @template Row
 * @typedef {{title: string, cell: (row: Row) => Child, class?: string | false, hidden?: boolean}} Column
 */

/** @type {(head: {title: string, summary?: string, actions?: Child}, ...content: Child[]) => Child} */
export function page({ title, summary, actions }, ...content) {
  return [h('header.page-head', h('div', h('h1', title), summary && h('p.muted', summary)), h('.actions', actions)), content];
}

/** @type {(head: {title: Child, note?: Child, actions?: Child}, ...content: Child[]) => HTMLElement} */
export function card({ title, note, actions }, ...content) {
  return h('section.card', h('header.card-head', h('h2', title), note && h('span.muted', note), actions && h('.actions', actions)), content);
}

/** @type {(text: Child, tone?: Tone) => HTMLElement} */
export const badge = (text, tone) => h('span.badge', { class: tone }, text);

/** @type {(label: string, value: Child, note?: Child) => HTMLElement} */
export const stat = (label, value, note) => h('.stat', h('dt', label), h('dd', value, note && h('small', note)));

/** @type {(label: string, onclick: Handler, options?: Attributes & {icon?: IconName, kind?: string}) => HTMLButtonElement} */
export function button(label, onclick, { icon: name, kind, ...attributes } = {}) {
  return h('button.button', { type: 'button', class: kind, onclick: guard(onclick), ...attributes }, name && icon(name), label);
}

/** @type {(name: IconName, label: string, onclick: Handler, attributes?: Attributes) => HTMLButtonElement} */
export function iconButton(name, label, onclick, attributes) {
  return h('button.button.quiet.square', { type: 'button', 'aria-label': label, title: label, onclick: guard(onclick), ...attributes }, icon(name));
}

/**
 * guard wraps an event handler so that its failure is shown.
 * @type {(handler: Handler) => Handler}
 */
export function guard(handler) {
  return async (event) => {
    try {
      await handler(event);
    } catch (error) {
      const { kind, message } = toFailure(error);
      if (kind !== 'canceled') toast(message, 'bad');
    }
  };
}

let groups = 0;

/**
 * segmented is a group of radio buttons.
 * @type {<T>(label: string, options: [value: T, label: string][], selected: T, onchange: (value: T) => void) => HTMLElement}
 */
export function segmented(label, options, selected, onchange) {
  const name = `group${groups++}`;
  return h('.segmented', { role: 'radiogroup', 'aria-label': label }, options.map(([value, text]) => (
    h('label', h('input', { type: 'radio', name, checked: value === selected, onchange: () => onchange(value) }), h('span', text)))));
}

/** @type {<Row>(label: string, columns: Column<NoInfer<Row>>[], rows: Row[], kind?: string) => HTMLElement} */
export function table(label, columns, rows, kind) {
  return h('.table-scroll', { class: kind, tabindex: 0, role: 'group', 'aria-label': label }, h('table',
    h('thead', h('tr', columns.map((c) => h('th', { scope: 'col', class: c.class }, c.hidden ? h('span.sr-only', c.title) : c.title)))),
    h('tbody', rows.map((row) => h('tr', columns.map((c) => h('td', { class: c.class, 'data-title': !c.hidden && c.title }, c.cell(row))))))));
}

/**
 * wideTable is like table, for more columns than fit on a phone. There, each row becomes a block of labelled values.
 * @type {<Row>(label: string, columns: Column<NoInfer<Row>>[], rows: Row[]) => HTMLElement}
 */
export const wideTable = (label, columns, rows) => table(label, columns, rows, 'wide');

/**
 * meter draws a fraction as a bar. The number must also appear as text.
 * @type {(fraction: number, tone?: Tone) => HTMLElement}
 */
export function meter(fraction, tone) {
  return h('span.meter', { class: tone, 'aria-hidden': 'true' }, h('span', { style: { width: `${Math.min(100, fraction * 100).toFixed(1)}%` } }));
}

/**
 * bytesText shows at most limit bytes, with escapes set off from the text.
 * @type {(bytes: string, limit?: number) => HTMLElement}
 */
export function bytesText(bytes, limit = 512) {
  if (bytes === '') return h('span.bytes.escape', '(empty)');
  const parts = escape(bytes.slice(0, limit)).split(/((?:\\x[0-9a-f]{2}|\\[\\nrt])+)/);
  return h('bdi.bytes', { dir: 'ltr' }, parts.map((part, i) => (i % 2 ? h('span.escape', part) : part)), bytes.length > limit && h('span.escape', '…'));
}

/**
 * entryID shows the ID of a stream entry above its time, if it has one.
 * @type {(id: string) => Child}
 */
export function entryID(id) {
  const time = entryTime(id);
  return [h('code', id), time && h('small.muted.entry-time', time)];
}

/** @type {(name: IconName, title: string, ...text: Child[]) => HTMLElement} */
export function empty(name, title, ...text) {
  return h('.state', h('.state-icon', icon(name)), h('strong', title), text.length > 0 && h('p', text));
}

export function loading() {
  return h('.skeleton', { role: 'status', 'aria-label': 'Loading' }, h('span'), h('span'), h('span'));
}

/**
 * failure shows anything that was thrown.
 * @type {(thrown: unknown) => HTMLElement}
 */
export function failure(thrown) {
  const error = toFailure(thrown);
  if (error.kind === 'denied') return empty('lock', 'Your user may not see this', error.message.replace(/^NOPERM /, ''));
  if (error.kind === 'offline') return empty('plug', 'The node does not answer', 'Check the connection, or use another node.');
  return empty('warning', 'Cannot load this', error.message);
}

/**
 * showFailure returns a callback for poll. While the node is unreachable, the last data stays.
 * @type {(el: Element) => (error: Failure) => void}
 */
export function showFailure(el) {
  return (error) => {
    if (error.kind !== 'offline' || el.querySelector('.skeleton')) patch(el, failure(error));
  };
}

export const toasts = h('.toasts', { role: 'status' });

/** @type {(text: string, tone?: 'ok' | 'bad') => void} */
export function toast(text, tone = 'ok') {
  const el = h('.toast', { class: tone }, icon(tone === 'ok' ? 'ok' : 'error'), h('span', text));
  toasts.replaceChildren(el);
  setTimeout(() => el.remove(), tone === 'ok' ? 3000 : 10_000);
}

/** @type {(text: string) => Promise<void>} */
export async function copy(text) {
  if (navigator.clipboard) {
    await navigator.clipboard.writeText(text);
  } else { // plain HTTP has no clipboard API
    document.addEventListener('copy', (event) => {
      event.clipboardData?.setData('text/plain', text);
      event.preventDefault();
    }, { once: true });
    if (!document.execCommand('copy')) throw new Error('The browser refused to copy.');
  }
  toast('Copied');
}

/**
 * keyLink returns the URL of a key in the key browser.
 * @type {(db: number, key: string) => string}
 */
export const keyLink = (db, key) => `#/keys?${new URLSearchParams({ db: String(db), key: escape(key) })}`;

/**
 * selectKey selects a key in the key browser, or none. An action may end after the user has left that view, and then
 * selectKey does nothing.
 * @type {(db: number, key?: string) => void}
 */
export function selectKey(db, key) {
  if (/^#\/keys(\?|$)/.test(location.hash)) location.hash = key === undefined ? `#/keys?db=${db}` : keyLink(db, key);
}
