// Lists the search indexes with their schemas and each node's state of them, and runs queries.

import { act, call, pairs, poll, value } from '../api.js';
import { escape, fromText, split, unescape } from '../bytes.js';
import { fill, h, patch } from '../dom.js';
import { Failure, toFailure } from '../failure.js';
import * as format from '../format.js';
import { badge, bytesText, card, empty, failure, keyLink, loading, meter, page, showFailure, wideTable } from '../ui.js';
import { resultTable } from './results.js';
import { schemaFields, schemaTable } from './schema.js';

/** @import { Context } from '../shell.js' */

const infoTimeout = 60_000; // FT.INFO waits for a build
const infoRequests = 3; // at a time, which leaves the browser connections for other requests
const defaultOptions = ['DIALECT', 2, 'LIMIT', 0, 50];

const toMap = (list) => new Map(pairs(list));

/** @param {Context} context */
export function search({ signal, cluster, state }) {
  const indexes = h('div', loading());
  const nodes = h('div', loading());
  const schema = h('div', { hidden: true });
  const infos = new Map(); // name -> the reply of FT.INFO as a Map, or its Failure
  const query = queryCard(state, infos, show);
  let names = [];

  function show() {
    const selected = unescape(state.index);
    patch(indexes, indexTable(names.map((name) => ({ name, info: infos.get(name) })), selected, query.select));
    patch(schema, schemaCard(selected, infos.get(selected)));
    schema.hidden = names.length === 0;
  }

  async function load() {
    names = (await call(['FT._LIST'])).sort();
    query.offer(names);
    show();
    const due = names.filter((name) => infos.get(name)?.kind !== 'denied'); // asking again would flood ACL LOG
    await Promise.all(Array.from({ length: infoRequests }, async () => {
      while (due.length > 0 && !signal.aborted) {
        const name = due.shift();
        infos.set(name, await call(['FT.INFO', name], { timeout: infoTimeout }).then(toMap, toFailure));
        show();
      }
    }));
  }
  poll({ signal, interval: 3000, load, fail: showFailure(indexes) });
  cluster.watch(signal, () => patch(nodes, cluster.report ? nodeTable(cluster.report.members) : cluster.error ? failure(cluster.error) : loading()));
  return page({ title: 'Search', summary: 'Every node builds its own copy of each index.' }, h('.stack',
    card({ title: 'Indexes' }, indexes), schema, query.el, card({ title: 'Nodes', note: 'all indexes together' }, nodes)));
}

function indexTable(rows, selected, select) {
  if (!rows.length) return empty('search', 'No indexes', 'Create one with ', h('code', 'FT.CREATE'), '.');
  const known = (cell) => ({ info }) => info instanceof Map && cell(info);
  return wideTable('Indexes', [
    { title: 'Index', cell: ({ name }) => h('button.choice', { type: 'button', 'aria-pressed': String(name === selected), onclick: () => select(name) }, h('span.clip', bytesText(name))) },
    { title: 'Covers', cell: known(coverage) },
    { title: 'Documents', class: 'number', cell: known((info) => format.count(info.get('num_docs'))) },
    { title: 'Size', class: 'number', cell: known((info) => format.size(Math.round(info.get('total_index_memory_sz_mb') * 2 ** 20))) },
    { title: 'State', class: 'command', cell: ({ info }) => h('.pairs', indexState(info)) },
  ], rows);
}

function coverage(info) {
  const rule = toMap(info.get('index_definition'));
  return h('.named', badge(rule.get('key_type')), h('span.clip', rule.get('prefixes').slice(0, 10).map((prefix) => [bytesText(`${prefix}*`), ' '])));
}

function indexState(info) {
  if (!info) return badge('waiting');
  if (info instanceof Failure) {
    if (info.message.startsWith('TRYAGAIN')) return badge('building', 'warn');
    return [info.kind === 'denied' ? badge('no permission') : badge('unavailable', 'bad'), h('span', bytesText(fromText(info.message)))];
  }
  const errors = toMap(info.get('Index Errors'));
  if (!errors.get('indexing failures')) return badge('ready', 'ok');
  const key = errors.get('last indexing error key');
  return [badge(`${format.plural(errors.get('indexing failures'), 'key')} rejected`, 'warn'),
    h('span', h('a', { href: keyLink(0, key) }, bytesText(key, 80)), ': ', bytesText(errors.get('last indexing error'), 200))];
}

function schemaCard(name, info) {
  return card({ title: 'Schema', note: bytesText(name, 80) }, info instanceof Map ? schemaTable(info) : info ? failure(info) : loading());
}

function nodeTable(members) {
  const figure = (title, get) => ({ title, class: 'number', cell: (m) => m.node?.search && get(m.node.search) });
  return wideTable('Indexes by node', [
    { title: 'Node', cell: (m) => m.id },
    figure('Documents', (s) => format.count(s.documents)),
    figure('Size', (s) => format.size(s.bytes)),
    figure('Pending keys', (s) => format.count(s.pending_keys)),
    figure('Unlinked vectors', (s) => format.count(s.unlinked_vectors)),
    { title: 'State', class: 'command', cell: (m) => h('.pairs', m.node ? nodeState(m.node.search) : badge('no report', 'bad')) },
  ], members);
}

function nodeState(s) {
  if (!s) return badge('no indexes');
  if (!s.failed && !s.building) return badge('ready', 'ok');
  return [
    s.failed > 0 && [badge(`${s.failed} failed`, 'bad'), h('span', s.failure)],
    s.building > 0 && [badge(`${s.building} building`, 'warn'), h('span', `${Math.floor(100 * s.progress)}% `, meter(s.progress))]];
}

/**
 * queryCard returns {el, offer, select}. offer(names) sets the indexes to choose from, and select(name) chooses
 * one. The choice is kept, with escapes, in state.index, and onselect is called when it changes.
 */
function queryCard(state, infos, onselect) {
  const field = (name, label, placeholder) => {
    const el = h('input.input.mono.grow', {
      'aria-label': label, placeholder, value: state[name], spellcheck: 'false', autocomplete: 'off', oninput: () => { state[name] = el.value; },
    });
    return el;
  };
  const index = h('select.input', { 'aria-label': 'Index', onchange: () => select(unescape(index.value)) });
  const text = field('query', 'Query', 'Query, such as @year:[2000 +inf]');
  const options = field('options', 'Options', 'Options, such as SORTBY year');
  const results = h('.results');
  let latest = 0;

  function select(name) {
    if (escape(name) === state.index) return;
    index.value = state.index = escape(name);
    latest++;
    fill(results);
    onselect();
  }

  async function run(event) {
    event.preventDefault();
    const name = unescape(index.value);
    const request = ++latest;
    fill(results, loading());
    let shown;
    try {
      // A query has escapes of its own, so it is sent as typed.
      const replies = await act([['FT.SEARCH', name, fromText(text.value.trim() || '*'), ...defaultOptions, ...split(options.value)]]);
      const info = infos.get(name);
      shown = resultTable(toMap(value(replies[0])), info instanceof Map ? schemaFields(info) : [], replies.millis);
    } catch (error) {
      shown = failure(error);
    }
    if (request === latest) fill(results, shown);
  }

  const el = card({ title: 'Query', note: `FT.SEARCH with ${defaultOptions.join(' ')}, unless the options differ` },
    h('form.toolbar', { role: 'search', onsubmit: run }, index, text, options, h('button.button.primary', 'Search')), results);
  el.hidden = true;
  return {
    el,
    select,
    offer(names) {
      const labels = names.map(escape);
      patch(index, labels.map((label) => h('option', { value: label }, label)));
      index.value = labels.includes(state.index) ? state.index : labels[0];
      state.index = index.value;
      el.hidden = names.length === 0;
    },
  };
}
