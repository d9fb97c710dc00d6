// The consumer groups of streams. A scan finds the streams, and only those on the current page are polled.

import { pairs, partial, poll, value } from '../api.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { Reader, Scan, toName } from '../scan.js';
import { card, empty, entryID, failure, iconButton, loading, page, table } from '../ui.js';
import { nameLink, nameText, survey } from './survey.js';

/** @import { Context } from '../shell.js' */

const maxStreams = 1000;
const streamsPerPage = 10;
const streamsPerRequest = 100;
const maxRows = 100; // groups of a stream, or consumers of a group
const maxConsumers = 10_000; // XINFO CONSUMERS has no pages, so a larger group is not asked

/** @param {Context} context */
export function consumers(context) {
  const { signal, state } = context;
  const notes = h('div');
  const list = h('.stack');
  const footer = h('div');
  const visible = ({ streams, first }) => streams.slice(first, first + streamsPerPage);
  let busy = false;

  // load reads the visible streams that are due, one at a time.
  async function load() {
    if (busy) return;
    busy = true;
    const due = () => !signal.aborted && visible(state.survey).find((stream) => stream.due);
    for (let stream = due(); stream; stream = due()) {
      stream.due = false;
      stream.info = await describeStream(state.survey.pageReader, stream).catch((error) => (error.kind === 'offline' && stream.info) || error);
      render();
    }
    busy = false;
  }

  function turn(first) {
    for (const stream of visible(state.survey)) Object.assign(stream, { info: null, due: true });
    state.survey.first = first;
    render();
  }

  function render() {
    const current = state.survey;
    const toggle = (stream, group) => {
      if (!stream.open.delete(group.name.bytes)) stream.open.add(group.name.bytes);
      stream.due = true;
      render();
    };
    patch(notes, gaps(current));
    patch(list, current.streams.length ? visible(current).map((stream) => streamCard(current.db, stream, toggle)) : h('.card', noStreams(current)));
    patch(footer, streamPager(current, turn));
    load();
  }

  const { actions, filter, progress } = survey(context, { path: 'consumers', create, render });
  const refresh = () => {
    if (!state.survey) return null;
    if (!busy) for (const stream of visible(state.survey)) stream.due = true;
    return load();
  };
  poll({ signal, interval: 5000, load: refresh, fail() {} }); // each stream shows its own failure
  return page({ title: 'Consumer groups', summary: 'How far the readers of each stream are behind, refreshed every 5 seconds.', actions },
    h('section.card', h('.toolbar', filter), progress, notes, footer), list);
}

function create(db, prefix) {
  const reader = new Reader(db, prefix);
  const streams = [];
  const counts = { grouped: 0, plain: 0, unknown: 0 };
  async function visit(names) {
    const replies = await reader.read('XINFO GROUPS', names.map((name) => [name]), streamsPerRequest);
    replies.forEach((reply, i) => {
      if (reply === undefined) counts.unknown++;
      else if (reply && length(reply) === 0) counts.plain++;
      else if (reply && counts.grouped++ < maxStreams) streams.push({ name: names[i], open: new Set(), due: true, info: null });
    });
    streams.sort((a, b) => (a.name.bytes < b.name.bytes ? -1 : 1));
  }
  const pageReader = new Reader(db, prefix); // the scan's denials must not hide the streams that it found
  return { scan: new Scan({ db, prefix, type: 'stream', visit }), reader, pageReader, streams, counts, first: 0 };
}

const length = (reply) => reply.items.length + reply.omitted;

/** ranking returns {rows, read, total}: the heaviest of the records that fit in the reply, by name. */
function ranking(reply, weight) {
  const records = reply.items.filter((item) => !item.omitted).map((item) => Object.fromEntries(pairs(partial(item))));
  const rows = records.sort((a, b) => weight(b) - weight(a)).slice(0, maxRows).map((record) => ({ ...record, name: toName(record.name) }));
  return { rows: rows.sort((a, b) => (a.name.bytes < b.name.bytes ? -1 : 1)), read: records.length, total: length(reply) };
}

async function describeStream(reader, { name, open }) {
  const [reply] = await reader.read('XINFO GROUPS', [[name]]);
  if (!reply) throw new Error(reply === null ? 'The stream was deleted, or has moved.' : 'Your user may not run XINFO GROUPS on this stream.');
  const groups = ranking(reply, (group) => group.lag + group.pending);
  const [entries] = await reader.read('XLEN', [[name]]);
  const waiting = groups.rows.filter((group) => group.pending > 0);
  (await reader.read('XPENDING', waiting.map((group) => [name, group.name, '-', '+', 1]))).forEach((pending, i) => {
    waiting[i].oldest = pending && (partial(pending)[0] ?? null);
  });
  for (const group of groups.rows.filter((g) => open.has(g.name.bytes) && g.consumers <= maxConsumers)) {
    const [members] = await reader.read('XINFO CONSUMERS', [[name, group.name]]);
    group.members = members ? ranking(members, (consumer) => consumer.pending) : null;
  }
  return { groups, entries: entries && value(entries) };
}

function gaps({ counts, reader }) {
  return [
    counts.grouped > maxStreams && h('p.caveat', icon('info'), `Only ${format.count(maxStreams)} of these streams are listed. Enter a prefix to see the others.`),
    counts.unknown > 0 && h('p.caveat', icon('lock'), `The groups of ${format.plural(counts.unknown, 'stream')} are unknown. `,
      reader.denied ? 'Your user may not run XINFO GROUPS on some keys, and the scan stops asking after repeated denials. Enter a prefix that you may read.'
        : 'Their names, or others in the same step, are too long for the console.')];
}

function noStreams({ scan }) {
  if (scan.finished) return empty('stream', 'No consumer groups to show', 'Create one with ', h('code', 'XGROUP CREATE'), '.');
  return scan.error ? failure(scan.error) : scan.running ? loading() : empty('search', 'No consumer groups so far');
}

function streamPager({ streams, counts, first }, turn) {
  const step = (name, label, to) => {
    const exists = to >= 0 && to < streams.length;
    return iconButton(name, label, () => exists && turn(to), { 'aria-disabled': exists ? null : 'true' });
  };
  return h('.pager', h('span.muted', `${format.plural(counts.grouped, 'stream')} with groups, ${format.count(counts.plain)} without`),
    streams.length > streamsPerPage && [
      h('span.muted', { role: 'status' }, `Page ${first / streamsPerPage + 1}`),
      step('left', 'Previous page', first - streamsPerPage), step('right', 'Next page', first + streamsPerPage)]);
}

function streamCard(db, stream, toggle) {
  const { info } = stream;
  const title = nameLink(db, stream.name);
  if (!info || info instanceof Error) return card({ title }, info ? failure(info) : loading());
  const note = [info.entries != null && format.plural(info.entries, 'entry', 'entries'), format.plural(info.groups.total, 'group')].filter(Boolean).join(' · ');
  return card({ title, note }, h('ul.consumer-groups', info.groups.rows.map((group) => {
    const open = stream.open.has(group.name.bytes);
    return h('li',
      h('button.disclosure', { type: 'button', 'aria-expanded': String(open), onclick: () => toggle(stream, group) },
        icon('right'), nameText(group.name), h('small.muted', format.plural(group.consumers, 'consumer'))),
      groupFacts(group), open && h('.consumer-list', consumerTable(group)));
  })), omissions(info.groups, 'groups', 'the largest backlog'));
}

function groupFacts(group) {
  const fact = (label, ...content) => h('div', h('dt', label), h('dd', content));
  return h('dl',
    fact('Lag', group.lag === null ? h('span.muted', 'unknown') : h('strong', format.count(group.lag))),
    fact('Pending', h('strong', format.count(group.pending))),
    fact('Oldest pending', oldestPending(group)),
    fact('Last delivered', entryID(group['last-delivered-id'])));
}

function oldestPending({ pending, oldest }) {
  if (!oldest) return h('span.muted', pending > 0 && oldest === undefined ? 'unknown' : 'none');
  const [id, , idle, deliveries] = oldest;
  return [entryID(id), h('small.muted', `${idle < 0 ? 'released' : `idle ${format.duration(idle / 1000)}`}, ${format.plural(deliveries, 'delivery', 'deliveries')}`)];
}

function consumerTable({ consumers: count, members }) {
  if (count === 0) return h('p.caveat', 'This group has no consumers.');
  if (count > maxConsumers) return h('p.caveat', `The console lists groups of up to ${format.count(maxConsumers)} consumers. Use XINFO CONSUMERS in redis-cli.`);
  if (members === undefined) return loading();
  if (members === null) return h('p.caveat', 'The consumers are unknown. Your user needs XINFO CONSUMERS, and the name of the group must fit in a request.');
  return [
    table('Consumers', [
      { title: 'Consumer', class: 'command', cell: (c) => nameText(c.name) },
      { title: 'Pending', class: 'number', cell: (c) => format.count(c.pending) },
      { title: 'Idle', class: 'number', cell: (c) => format.duration(c.idle / 1000) },
    ], members.rows),
    omissions(members, 'consumers', 'the most pending entries')];
}

function omissions({ rows, read, total }, nouns, criterion) {
  return rows.length < total && h('p.caveat', icon('info'),
    `Showing ${format.count(rows.length)} of ${format.count(total)} ${nouns}: those with ${criterion}${read < total ? ` among the first ${format.count(read)}` : ''}.`);
}
