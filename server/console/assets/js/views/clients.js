import { call, change, poll } from '../api.js';
import { input } from '../dialog.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { badge, button, empty, loading, page, segmented, showFailure, stat, toast, wideTable } from '../ui.js';

/** @import { Context } from '../shell.js' */

const maxRows = 200;
const flagNames = { b: 'blocked', P: 'subscriber', O: 'monitor', S: 'replica', x: 'in MULTI', t: 'tracking' };
const orders = {
  Newest: (a, b) => a.age - b.age || b.id - a.id,
  Idle: (a, b) => b.idle - a.idle,
  Memory: (a, b) => b['tot-mem'] - a['tot-mem'],
};

/** @param {Context} context */
export function clients({ signal, cluster }) {
  const totals = h('dl.stats.card');
  const list = h('div', loading());
  const filter = input('', { type: 'search', placeholder: 'Filter', 'aria-label': 'Filter clients', oninput: render });
  /** @type {Record<string, any>[] | null} */
  let all = null;
  let order = 'Newest';

  async function load() {
    all = (await call(['CLIENT', 'LIST'])).split('\n').filter(Boolean).map(parse);
    render();
  }

  async function kill(client) {
    const closed = await change([['CLIENT', 'KILL', 'ID', client.id, 'ADDR', client.addr]]);
    toast(closed ? 'Client disconnected' : 'The client had already left');
    await load();
  }

  function render() {
    if (!all) return;
    const node = (c) => cluster.report?.members.find((m) => m.resp === c.laddr)?.id ?? (c.laddr === 'pipe' ? 'over HTTP' : c.laddr);
    const wanted = filter.value.toLowerCase();
    const matching = all.filter((c) => `${c.line} ${node(c)} ${states(c)}`.toLowerCase().includes(wanted)).sort(orders[order]);
    const flags = all.map((c) => c.flags);
    const having = (flag) => format.count(flags.filter((f) => f.includes(flag)).length);
    patch(totals, stat('Connected', format.count(all.length)), stat('Blocked', having('b')), stat('Subscribers', having('P')),
      stat('Buffers', format.size(format.sum(all, (c) => Number(c['tot-mem'])))));
    patch(list, matching.length ? wideTable('Clients', columns(node, kill), matching.slice(0, maxRows)) : empty('plug', all.length ? 'No client matches' : 'No clients are connected'),
      matching.length > maxRows && h('.pager', h('span.muted', `The first ${maxRows} of ${format.count(matching.length)}. Use the filter to find the others.`)));
  }

  poll({ signal, interval: 5000, load, fail: showFailure(list) });
  const sorter = segmented('Sort by', Object.keys(orders).map((name) => [name, name]), order, (name) => {
    order = name;
    render();
  });
  return page({ title: 'Clients', summary: 'The Redis connections of all nodes.' },
    totals, h('section.card', h('.toolbar', h('label.search', icon('search'), filter), h('.actions', sorter)), list));
}

function parse(line) {
  // The first value of a field wins, so that a later, client-chosen text cannot replace the ID.
  const fields = line.split(' ').map((item) => item.split(/=(.*)/s, 2)).reverse();
  return { ...Object.fromEntries(fields), line };
}

const states = (client) => [...client.flags].map((flag) => flagNames[flag]).filter(Boolean);

function columns(node, kill) {
  return [
    { title: 'Client', cell: (c) => h('span.named', h('span.mono', c.addr), states(c).map((name) => badge(name))) },
    { title: 'Name', cell: (c) => h('span.clip', { class: !c.name && 'muted' }, c.name || c['lib-name'] || '–') },
    { title: 'User', cell: (c) => h('span.clip', c.user) },
    { title: 'Node', cell: node },
    { title: 'Last command', cell: (c) => h('code', c.cmd === 'NULL' ? '–' : c.cmd.replace('|', ' ').toUpperCase()) },
    { title: 'Age', class: 'number', cell: (c) => format.duration(c.age) },
    { title: 'Idle', class: 'number', cell: (c) => format.duration(c.idle) },
    { title: 'Buffers', class: 'number', cell: (c) => format.size(Number(c['tot-mem'])) },
    { title: 'Actions', hidden: true, class: 'row-actions', cell: (c) => button('Disconnect', () => kill(c), { kind: 'quiet', 'aria-label': `Disconnect ${c.addr}` }) },
  ];
}
