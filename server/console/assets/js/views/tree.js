// The keys as a tree of prefixes, with the number, size and TTLs of the keys below each.

import { value } from '../api.js';
import { escape } from '../bytes.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { PrefixTree, Totals } from '../prefixes.js';
import { Reader, Scan } from '../scan.js';
import { bytesText, empty, failure, iconButton, loading, meter, page, segmented, stat, table } from '../ui.js';
import { deleteByPrefix } from './purge.js';
import { nameLink, survey, surveyLink } from './survey.js';

/** @import { Context } from '../shell.js' */

const afterAllNames = '\u0100'; // a byte string has no such character
const byName = (a, b) => (a.bytes < b.bytes ? -1 : 1);
const orders = {
  Size: (a, b) => b.totals.size - a.totals.size || orders.Keys(a, b),
  Keys: (a, b) => b.totals.keys - a.totals.keys || byName(a, b),
  Name: byName,
};

/** @param {Context} context */
export function tree(context) {
  const { state } = context;
  state.order ??= 'Size';
  const totals = h('dl.stats.card');
  const rows = h('.prefixes', { onkeydown: moveFocus, onclick: ({ target }) => { state.opened = target instanceof Element && target.closest('a')?.hash; } });
  const notes = h('div');

  function render() {
    const { db, prefix, scan, reader, root, open } = state.survey;
    const toggle = (branch) => {
      if (!open.delete(branch)) open.add(branch);
      render();
    };
    const purge = async (branch) => { if (await deleteByPrefix(context, db, branch.prefix)) restart(); };
    patch(totals, summary(root.totals, scan));
    patch(notes, gaps(root.totals, reader));
    if (root.totals.keys > 0) patch(rows, table('Keys by prefix', columns({ db, root, open, toggle, purge }), flatten(root, open, orders[state.order])));
    else if (scan.finished) patch(rows, prefix ? empty('search', 'No key has this prefix') : empty('database', `Database ${db} is empty`));
    else patch(rows, scan.error ? failure(scan.error) : scan.running ? loading() : empty('search', 'No match so far'));
  }

  const { actions, filter, progress, restart } = survey(context, { path: 'tree', create, render });
  const sorter = segmented('Sort by', Object.keys(orders).map((name) => [name, name]), state.order, (name) => {
    state.order = name;
    render();
  });
  // Return to the row of the key that the user opened.
  const { opened } = state;
  state.opened = null;
  requestAnimationFrame(() => [...rows.querySelectorAll('a')].find((a) => a.matches('.clip') && a.hash === opened)?.focus());
  return page({ title: 'Key tree', summary: 'Keys by prefix, split at each colon.', actions },
    totals, h('section.card', h('.toolbar', filter, h('.actions', sorter)), progress, notes, rows));
}

function create(db, prefix) {
  const prefixes = new PrefixTree(prefix);
  const reader = new Reader(db, prefix);
  async function visit(names) {
    const calls = names.map((name) => [name]);
    const read = async (command) => (await reader.read(command, calls)).map((reply) => reply && value(reply));
    const sizes = await read('MEMORY USAGE');
    const ttls = await read('PTTL');
    names.forEach((name, i) => {
      const gone = sizes[i] === null || ttls[i] === null || ttls[i] === -2;
      if (!gone) prefixes.add({ name, size: sizes[i], ttl: ttls[i] });
    });
  }
  return { scan: new Scan({ db, prefix, visit }), reader, root: prefixes.root, open: new Set() };
}

function summary(totals, scan) {
  const note = !scan.finished && 'so far';
  return [
    stat('Keys', format.count(totals.keys), note),
    stat('Size', sizeText(totals), note),
    stat('With a TTL', bounded(format.count(totals.expiring), totals.timed, totals), note),
    stat('Without a TTL', bounded(format.count(totals.timed - totals.expiring), totals.timed, totals), note)];
}

function gaps({ keys, sized, timed }, reader) {
  const missing = keys - Math.min(sized, timed);
  return missing > 0 && h('p.caveat', icon('lock'), h('span', `The size or TTL of ${format.plural(missing, 'key')} is unknown, so ≥ marks a lower bound. `,
    reader.denied ? 'Your user may not run MEMORY USAGE or PTTL on some keys, and the scan stops asking after repeated denials. Enter a prefix that you may read.'
      : 'Their names, or others in the same step, are too long for the console.'));
}

/** flatten returns the visible rows below parent. A row has a branch, a key, or neither for the rest. */
function flatten(parent, open, order, depth = 0) {
  const children = [
    ...[...parent.branches.values()].map((branch) => ({ branch, bytes: branch.prefix, totals: branch.totals })),
    ...parent.keys.map((key) => ({ key, bytes: key.name.bytes, totals: new Totals().add(key) }))];
  if (parent.rest.keys > 0) children.push({ bytes: afterAllNames, totals: parent.rest });
  return children.sort(order).flatMap((row) => [{ ...row, parent, depth }, ...open.has(row.branch) ? flatten(row.branch, open, order, depth + 1) : []]);
}

function columns({ db, root, open, toggle, purge }) {
  const label = (prefix) => escape(prefix.slice(0, 200));
  const name = ({ branch, key, parent }) => {
    const from = parent.prefix.length;
    if (key) return nameLink(db, key.name, key.name.bytes.length > from ? from : 0);
    if (!branch) return h('span.muted.clip', 'Others (too many to list)');
    return h('button.disclosure', { type: 'button', 'aria-expanded': String(open.has(branch)), 'aria-label': label(branch.prefix), onclick: () => toggle(branch) },
      icon('right'), h('span.clip', bytesText(branch.prefix.slice(from), 200)));
  };
  const narrow = ({ branch, key, parent }) => {
    const { prefix } = branch ?? parent;
    const title = `Scan only ${label(prefix)}`;
    return !key && prefix !== root.prefix && h('a.button.quiet.square', { href: surveyLink('tree', db, prefix), 'aria-label': title, title }, icon('search'));
  };
  const remove = ({ branch }) => branch && iconButton('trash', `Delete the keys that start with ${label(branch.prefix)}`, () => purge(branch));
  return [
    { title: 'Name', class: 'command', cell: (row) => h('.named', { class: !row.branch && 'leaf', style: { '--depth': row.depth } }, name(row)) },
    { title: 'Keys', class: 'number', cell: (row) => !row.key && format.count(row.totals.keys) },
    { title: 'Size', class: 'number', cell: (row) => [sizeText(row.totals), meter(row.totals.size / (root.totals.size || 1), 'accent')] },
    { title: 'TTL', class: 'number', cell: (row) => ttlText(row.totals) },
    { title: 'Actions', hidden: true, class: 'row-actions', cell: (row) => [narrow(row), remove(row)] },
  ];
}

/** bounded marks a sum to which only known of the keys contribute. */
function bounded(text, known, { keys }) {
  if (known === keys) return text;
  return known > 0 ? `≥ ${text}` : h('span.muted', 'unknown');
}

const sizeText = (totals) => bounded(format.size(totals.size), totals.sized, totals);

function ttlText({ keys, timed, expiring, minTTL, maxTTL }) {
  if (expiring === 0) return h('span.muted', timed === keys ? 'none' : 'unknown');
  const range = [...new Set([minTTL, maxTTL].map((ms) => format.duration(ms / 1000)))].join(' – ');
  return [range, expiring < keys && h('span.muted.share', ` on ${timed < keys ? '≥ ' : ''}${format.plural(expiring, 'key')}`)];
}

function moveFocus(event) {
  const controls = [...event.currentTarget.querySelectorAll('.named > :is(a, button)')];
  const at = controls.indexOf(event.target);
  if (at < 0 || !event.key.startsWith('Arrow') || event.altKey || event.metaKey) return; // with those, an arrow goes back in the history
  event.preventDefault();
  if (event.target.ariaExpanded === { ArrowRight: 'false', ArrowLeft: 'true' }[event.key]) event.target.click();
  else controls[at + { ArrowDown: 1, ArrowUp: -1 }[event.key]]?.focus();
}
