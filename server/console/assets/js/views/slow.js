// The slowest recent requests of all nodes, each divided into the stages where it spent its time.

import { callJSON, poll } from '../api.js';
import { quote } from '../bytes.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { badge, card, empty, loading, page, showFailure, wideTable } from '../ui.js';

/** @import { Context } from '../shell.js' */

const stages = ['queue', 'forward', 'disk', 'replication', 'quorum', 'apply', 'reply', 'other'];
const maxRows = 100;

/** @param {Context} context */
export function slow({ signal }) {
  const body = h('.stack', h('.card', loading()));
  const load = async () => patch(body, render(Object.entries(await callJSON('RAFT.INSPECT', 'SLOW'))));
  poll({ signal, interval: 5000, load, fail: showFailure(body) });
  return page({ title: 'Slow requests', summary: 'The slowest recent requests on every node, and where their time went.' }, body);
}

function render(nodes) {
  const requests = nodes.flatMap(([node, report]) => report.requests.map((r) => ({ ...r, node }))).sort((a, b) => b.usec - a.usec).slice(0, maxRows);
  if (!requests.length) {
    const threshold = nodes[0]?.[1].threshold_usec;
    return h('.card', threshold < 0
      ? empty('clock', 'The slow log is off', 'Turn it on with CONFIG SET slowlog-log-slower-than 10000.')
      : empty('ok', 'No slow requests', `Requests that take longer than ${format.millis(threshold / 1000)} appear here.`));
  }
  const used = stages.filter((stage) => requests.some((r) => r.stages[stage] > r.usec / 100));
  const legend = h('ul.legend', used.map((stage) => h('li', h('span.chip', { class: `stage-${stage}` }), stage)));
  return [
    h('.causes', nodes.filter(([, report]) => report.causes.length).map(([node, report]) => (
      card({ title: node, note: 'share of slow time, last 5 minutes' }, h('ul', report.causes.map(cause)))))),
    card({ title: 'Requests', actions: legend }, wideTable('Slow requests', columns(requests[0].usec), requests))];
}

function cause({ stage, percent, advice }) {
  return h('li', h('.named', h('span.chip', { class: `stage-${stage}` }), h('strong', stage), h('b', `${percent}%`)), h('small.muted', advice));
}

function columns(longest) {
  return [
    { title: 'Duration', class: 'number narrow', cell: (r) => h('strong', format.millis(r.usec / 1000)) },
    { title: 'Stages', class: 'stages', cell: (r) => breakdown(r, longest) },
    { title: 'Command', class: 'command', cell: command },
    { title: 'Node', cell: (r) => r.node },
    { title: 'Client', cell: (r) => h('span.muted', r.name || r.client || 'HTTP') },
    { title: 'Time', class: 'number', cell: (r) => h('span.muted', format.clock(r.time)) },
  ];
}

function command(request) {
  const text = request.args.map((arg) => quote(atob(arg))).join(' ');
  return h('.named', h('bdi.bytes.clip', { title: text }, text), request.commands > 1 && badge(`+${request.commands - 1}`));
}

function breakdown(request, longest) {
  /** @type {[stage: string, usec: number][]} */
  const parts = stages.filter((stage) => request.stages[stage] > request.usec / 100).map((stage) => [stage, request.stages[stage]]);
  const label = ([stage, usec]) => `${stage} ${format.millis(usec / 1000)}`;
  const acks = Object.entries(request.followers ?? {}).map(([id, usec]) => `${id} ${usec < 0 ? 'had not acknowledged' : `acknowledged after ${format.millis(usec / 1000)}`}`);
  return h('div', { title: [...parts.map(label), ...acks].join('\n') },
    h('.stage-bar', { style: { width: `${Math.max(4, 100 * request.usec / longest).toFixed(1)}%` } },
      parts.map(([stage, usec]) => h('span', { class: `stage-${stage}`, style: { 'flex-grow': usec } }))),
    h('small.muted', parts.toSorted((a, b) => b[1] - a[1]).slice(0, 3).map(label).join(' · ')));
}
