// Shows and edits hashes, lists, sets, sorted sets and streams, a page at a time.

import { change, pairs, partial, pipeline, Truncated } from '../api.js';
import { unescape } from '../bytes.js';
import { form, input } from '../dialog.js';
import { fill, h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { button, bytesText, empty, entryID, failure, iconButton, loading, table, toast } from '../ui.js';
import { changeIf, conflict } from './conditional.js';
import { bytesField } from './editor.js';
import { isLiteral, pageSize, pager, scanPage } from './pager.js';

const byName = (a, b) => (a[0] < b[0] ? -1 : 1);

/**
 * scanner returns a load function for HSCAN, SSCAN or ZSCAN. toRows converts a reply's items, and the
 * command lookup finds a single member.
 */
const scanner = (command, toRows, lookup) => async ({ run, key, filter }, start = '0') => {
  if (isLiteral(filter)) {
    const found = await run([lookup, key, filter]);
    return { items: found === null || found === 0 ? [] : [[filter, found]], next: null };
  }
  const page = await scanPage(start, async (cursor, count) => {
    const [next, found] = await run([command, key, cursor, 'COUNT', count, ...filter ? ['MATCH', filter] : []]);
    return [next, toRows(found)];
  });
  page.items.sort(byName);
  return page;
};

/** ranked returns the page at a rank, from a reply with one item more than a page. */
const ranked = (rank, rows) => ({ items: rows.slice(0, pageSize), next: rows.length > pageSize ? rank + pageSize : null });

const scanSortedSet = scanner('ZSCAN', pairs, 'ZSCORE');

// For each type: columns are [title, class, render]; a row is an array of the columns' values. inputs
// label the values that add takes. editable lists the columns that replace receives new values for, after
// check has accepted them. conditions returns the argument of changeIf.
export const collections = {
  hash: {
    length: 'HLEN',
    noun: ['field'],
    columns: [['Field', 'name'], ['Value']],
    filter: 'Field pattern',
    load: scanner('HSCAN', pairs, 'HGET'),
    inputs: ['Field', 'Value'],
    add: (key, [name, value]) => ['HSETNX', key, name, value],
    editable: [0, 1],
    conditions: (key, [old, value], [name]) => [
      [['HGET', key, old], value, conflict('field')], ...name === old ? [] : [[['HEXISTS', key, name], 0, 'A field with this name exists.']]],
    replace: (key, [old], [name, value]) => [['HSET', key, name, value], ...name === old ? [] : [['HDEL', key, old]]],
    remove: (key, [name]) => ['HDEL', key, name],
  },
  list: {
    length: 'LLEN',
    noun: ['element'],
    columns: [['Index', 'number narrow'], ['Value']],
    filter: 'Start at index',
    async load({ run, key, filter }, index = Math.max(0, parseInt(filter, 10) || 0)) {
      return ranked(index, (await run(['LRANGE', key, index, index + pageSize])).map((value, i) => [index + i, value]));
    },
    inputs: ['Value'],
    add: (key, [value]) => ['RPUSH', key, value],
    editable: [1],
    conditions: (key, [index, value]) => [[['LINDEX', key, index], value, conflict('list')]],
    replace: (key, [index], [value]) => [['LSET', key, index, value]],
    // By value, because the index may belong to another element by now.
    remove: (key, [, value]) => ['LREM', key, 1, value],
    removeLabel: 'Remove the first element with this value',
  },
  set: {
    length: 'SCARD',
    noun: ['member'],
    columns: [['Member']],
    filter: 'Member pattern',
    load: scanner('SSCAN', (members) => members.map((member) => [member]), 'SISMEMBER'),
    inputs: ['Member'],
    add: (key, [member]) => ['SADD', key, member],
    editable: [0],
    conditions: (key, [old]) => [[['SISMEMBER', key, old], 1, conflict('set')]],
    replace: (key, [old], [member]) => [['SADD', key, member], ...member === old ? [] : [['SREM', key, old]]],
    remove: (key, [member]) => ['SREM', key, member],
  },
  zset: {
    length: 'ZCARD',
    noun: ['member'],
    columns: [['Member'], ['Score', 'number']],
    filter: 'Member pattern',
    async load(source, rank) {
      if (source.filter) return scanSortedSet(source, rank);
      rank ??= 0;
      return ranked(rank, await source.run(['ZRANGE', source.key, rank, rank + pageSize, 'WITHSCORES']));
    },
    inputs: ['Member', 'Score'],
    add: (key, [member, score]) => ['ZADD', key, 'NX', score, member],
    editable: [0, 1],
    async check(run, key, _, [, score]) { // a transaction would remove the old member even if ZADD failed
      await run(['ZCOUNT', key, score, score]);
      if (/^$|^\(/.test(score)) throw new Error('The score must be a number.');
    },
    async conditions(key, [old, shown], [member], run) {
      const current = await run(['ZSCORE', key, old]);
      const score = parseFloat(current) === parseFloat(shown) ? current : shown; // ZSCAN may print more digits
      return [[['ZSCORE', key, old], score, conflict('member')], ...member === old ? [] : [[['ZSCORE', key, member], null, 'This member exists.']]];
    },
    replace: (key, [old], [member, score]) => [['ZADD', key, score, member], ...member === old ? [] : [['ZREM', key, old]]],
    remove: (key, [member]) => ['ZREM', key, member],
  },
  stream: {
    length: 'XLEN',
    noun: ['entry', 'entries'],
    columns: [['ID and time', 'narrow', entryID], ['Fields']],
    filter: 'Newest first, from ID',
    async load({ run, key, filter }, id = filter || '+') {
      const entries = await run(['XREVRANGE', key, id, '-', 'COUNT', pageSize + 1]);
      return { items: entries.slice(0, pageSize), next: entries[pageSize]?.[0] ?? null };
    },
    inputs: ['Field', 'Value'],
    add: (key, [name, value]) => ['XADD', key, '*', name, value],
    remove: (key, [id]) => ['XDEL', key, id],
  },
};

export function collectionValue({ db, key, type, onChange }) {
  const kind = collections[type];
  const run = async (args) => partial((await pipeline([args], { db }))[0]);
  const rows = h('.members');
  const footer = h('div');
  const filter = input('', { type: 'search', placeholder: kind.filter, 'aria-label': kind.filter });
  const editor = (label, bytes) => bytesField(label, bytes, { short: label !== 'Value' });
  let pages;

  async function changed(message) {
    toast(message);
    await Promise.all([pages.reload(), onChange()]);
  }

  async function add() {
    const fields = kind.inputs.map((label) => editor(label));
    const submit = async () => {
      if (await change([kind.add(key, fields.map((f) => f.read()))], { db }) === 0) throw new Error(`This ${kind.noun[0]} exists.`);
    };
    if (await form({ title: `Add ${kind.noun[0]}`, action: 'Add', submit }, fields.map((f) => f.el))) await changed('Added');
  }

  async function edit(row) {
    requireWhole(row);
    const fields = kind.editable.map((i) => editor(kind.columns[i][0], row[i]));
    const submit = async () => {
      const values = fields.map((f) => f.read());
      await kind.check?.(run, key, row, values);
      await changeIf({ db, key }, await kind.conditions(key, row, values, run), kind.replace(key, row, values));
    };
    if (await form({ title: `Edit ${kind.noun[0]}`, action: 'Save', submit }, fields.map((f) => f.el))) await changed('Saved');
  }

  async function remove(row) {
    await change([requireWhole(kind.remove(key, row))], { db });
    await changed('Removed');
  }

  const inspect = ([id, fields]) => form({ title: `Entry ${id}` }, h('p.muted', format.entryTime(id) ?? 'The ID holds no time.'), pairs(requireWhole(fields)).map(([name, value]) => (
    h('.field', h('strong', bytesText(name, Infinity)), h('pre.snippet', bytesText(value, Infinity))))));

  const columns = [
    ...kind.columns.map(([title, style, render = cell], i) => ({ title, class: style, cell: (row) => render(row[i]) })),
    {
      title: 'Actions',
      hidden: true,
      class: 'row-actions',
      cell: (row) => [
        kind.editable ? iconButton('edit', 'Edit', () => edit(row)) : iconButton('search', 'Show in full', () => inspect(row)),
        iconButton('trash', kind.removeLabel ?? 'Remove', () => remove(row))],
    },
  ];

  function search() {
    const source = { run, key, filter: unescape(filter.value) };
    pages?.stop();
    fill(rows, loading());
    pages = pager({
      start: undefined, // each load has its own default
      load: (position) => kind.load(source, position),
      show({ items, next }, turned) {
        (turned ? fill : patch)(rows, items.length ? table('Contents', columns, items)
          : empty('search', next === null ? 'Nothing here' : 'No match so far', next !== null && 'Go to the next page to continue the scan.'));
      },
      fail: (error) => fill(rows, failure(error)),
      describe: ({ items }) => `${format.plural(items.length, kind.noun[0], kind.noun[1])} shown`,
    });
    fill(footer, pages.el);
  }

  search();
  return [
    h('form.toolbar', { role: 'search', onsubmit(event) { event.preventDefault(); search(); } },
      h('label.search', icon('search'), filter), h('.actions', button(`Add ${kind.noun[0]}`, add, { icon: 'plus' }))),
    rows, footer];
}

/** requireWhole returns values, unless one is truncated: writing it back would lose data. */
function requireWhole(values) {
  if (values.some((value) => value instanceof Truncated)) throw new Error('This item did not fit in the page. Narrow the search, or use redis-cli.');
  return values;
}

function cell(value, limit = 300) {
  if (value instanceof Truncated) return bytesText(value.bytes, Math.min(limit, value.bytes.length - 1));
  if (typeof value === 'number') return h('span.muted', format.count(value));
  if (!Array.isArray(value)) return bytesText(value, limit);
  return h('.pairs', pairs(value.slice(0, 40)).map(([name, v]) => h('span', h('span.muted', cell(name, 60)), ' ', cell(v, 120))), value.length > 40 && '…');
}
