// The key browser: a list that pages with SCAN, beside the selected key.

import { call, change, optional, pipeline, value } from '../api.js';
import { escape, unescape } from '../bytes.js';
import { field, form, input } from '../dialog.js';
import { fill, h } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { typeLabel, typeNames } from '../types.js';
import { button, bytesText, empty, failure, iconButton, keyLink, loading, page, selectKey, toast } from '../ui.js';
import { collections } from './collections.js';
import { databaseSelect, queriedDatabase } from './databases.js';
import { documentType, jsonField } from './document.js';
import { bytesField } from './editor.js';
import { keyDetail } from './key.js';
import { isLiteral, pager, scanPage } from './pager.js';
import { deleteByPrefix } from './purge.js';

/** @import { Context } from '../shell.js' */

const types = ['string', 'hash', 'list', 'set', 'zset', 'stream', documentType]; // those that the console can create
const typeOption = (type) => h('option', { value: type }, typeLabel(type));

/** @param {Context} context */
export function keys(context) {
  const { state, onQuery } = context;
  state.db ??= 0;
  /** @type {string | null} */
  let selected = null;
  const detail = h('section.card.key-detail', { tabindex: -1, 'aria-label': 'Selected key' });
  const rows = h('.key-rows', { onkeydown: moveFocus });
  const footer = h('div');
  const pattern = input(state.pattern, { type: 'search', placeholder: 'Pattern: user:*', 'aria-label': 'Key pattern' });
  const type = h('select.input', { 'aria-label': 'Type', onchange: () => search() }, h('option', { value: '' }, 'All types'), typeNames.map(typeOption));
  const database = databaseSelect((db) => { location.hash = `#/keys?db=${db}`; });

  const highlight = () => {
    for (const a of rows.querySelectorAll('a')) a.ariaCurrent = selected !== null && a.hash === keyLink(state.db, selected) ? 'true' : null;
  };
  let list;
  function search() {
    state.pattern = pattern.value;
    const query = { db: state.db, pattern: unescape(pattern.value), type: type.value };
    list?.stop();
    fill(rows, loading());
    list = pager({
      start: '0',
      load: (cursor) => listKeys(query, cursor),
      show({ items, next, first }, turned) {
        fill(rows, items.length ? h('ul', items.map((item) => keyRow(query.db, item))) : noKeys(query, next, first));
        if (turned) rows.scrollTop = 0;
        highlight();
      },
      fail: (error) => fill(rows, failure(error)),
      describe: ({ items }) => format.plural(items.length, 'key'),
    });
    fill(footer, list.el);
  }

  const browser = h('.browser',
    h('section.card.key-list', { 'aria-label': 'Keys' },
      h('form.toolbar', { role: 'search', onsubmit(event) { event.preventDefault(); search(); } },
        h('label.search', icon('search'), pattern), type),
      rows, footer),
    detail);

  onQuery((query) => {
    const wanted = queriedDatabase(query, state.db);
    const stale = !list || wanted !== state.db;
    state.db = wanted;
    database.select(wanted);
    if (stale) search();
    const key = query.get('key');
    selected = key === null ? null : unescape(key);
    browser.classList.toggle('has-selection', selected !== null);
    highlight();
    fill(detail, selected === null
      ? empty('key', 'Select a key', 'Bytes that are not visible text appear as escapes, such as \\x00. You can type them the same way.')
      : keyDetail({ db: state.db, key: selected, onListChange: () => list.reload() }));
    if (selected !== null && !rows.offsetParent) detail.focus(); // on a phone, the key replaces the list
  });

  const create = async () => { if (await createKey(state.db)) list.reload(); };
  const purge = async () => {
    const [, prefix = ''] = unescape(pattern.value).match(/^([^*?[\\]*)\*$/) ?? [];
    if (!await deleteByPrefix(context, state.db, prefix)) return;
    search();
    selectKey(state.db);
  };
  const actions = [database.el, iconButton('refresh', 'Refresh the list', () => list.reload()),
    button('Delete by prefix', purge, { icon: 'trash' }), button('New key', create, { icon: 'plus', kind: 'primary' })];
  return page({ title: 'Keys', actions }, browser);
}

async function listKeys({ db, pattern, type }, start) {
  const options = [...pattern ? ['MATCH', pattern] : [], ...type ? ['TYPE', type] : []];
  const { items, next } = isLiteral(pattern) ? { items: [pattern], next: null }
    : await scanPage(start, (cursor, count) => call(['SCAN', cursor, 'COUNT', count, ...options], { db }));
  const names = [...new Set(items)].sort();
  const facts = [];
  for (let i = 0; i < names.length; i += 500) { // a request holds 1,000 commands
    facts.push(...await pipeline(names.slice(i, i + 500).flatMap((key) => [['TYPE', key], ['TTL', key]]), { db }));
  }
  // A key that the user may not read is listed without a type, as SCAN lists it. Other errors count.
  const fact = (reply) => (reply.bytes.startsWith('NOPERM') && !isLiteral(pattern) ? undefined : value(reply));
  const rows = names.map((key, i) => ({ key, type: fact(facts[2 * i]), ttl: optional(facts[2 * i + 1]) }));
  return { next, first: start === '0', items: rows.filter((row) => row.type !== 'none' && (!type || (row.type ?? type) === type)) };
}

function keyRow(db, { key, type, ttl }) {
  return h('li', h('a', { href: keyLink(db, key), title: escape(key.slice(0, 512)) },
    h('span.type', typeLabel(type) ?? [icon('lock'), h('span.sr-only', 'no access')]), bytesText(key, 200), ttl >= 0 && h('small.muted', format.duration(ttl))));
}

function noKeys({ db, pattern, type }, next, first) {
  if (next !== null) return empty('search', 'No match so far', 'Go to the next page to continue the scan.');
  if (!first) return empty('search', 'No more keys');
  return pattern || type ? empty('search', 'No key matches', 'A pattern covers the whole name. Use * for any text.') : empty('database', `Database ${db} is empty`);
}

function moveFocus(event) {
  const row = event.target.closest('li');
  const next = { ArrowDown: row?.nextElementSibling, ArrowUp: row?.previousElementSibling }[event.key];
  if (!next) return;
  event.preventDefault();
  next.firstChild.focus();
}

async function createKey(db) {
  const name = input();
  const fields = h('.stack.tight');
  let commands;
  const choose = () => {
    if (type.value === 'string') {
      const editor = bytesField('Value');
      commands = (key) => [['SET', key, editor.read(), 'NX']];
      fill(fields, editor.el);
    } else if (type.value === documentType) {
      const editor = jsonField('{}');
      commands = (key) => [['JSON.SET', key, '$', editor.read(), 'NX']];
      fill(fields, editor.el);
    } else {
      const { inputs, add } = collections[type.value];
      const controls = inputs.map((label) => bytesField(label, '', { short: label !== 'Value' }));
      commands = (key) => [add(key, controls.map((c) => c.read()))];
      fill(fields, controls.map((c) => c.el));
    }
  };
  const type = h('select.input', { onchange: choose }, types.map(typeOption));
  choose();
  const submit = async () => {
    const key = unescape(name.value);
    const exists = optional((await pipeline([['EXISTS', key]], { db }))[0]);
    if (exists || await change(commands(key), { db }) === null) throw new Error('A key with this name exists.');
    toast('Key created');
    selectKey(db, key);
  };
  return form({ title: 'New key', action: 'Create', submit }, field('Name', name), field('Type', type), fields);
}
