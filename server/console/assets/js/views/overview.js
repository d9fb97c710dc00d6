import { memberRole, memberTone, verdicts } from '../cluster.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { badge, card, failure, loading, meter, page, stat, wideTable } from '../ui.js';
import { charts } from './charts.js';
import { groups, groupScope, groupTotals } from './groups.js';
import { timeline } from './timeline.js';
import { topology } from './topology.js';

/** @import { Context } from '../shell.js' */

/** @param {Context} context */
export function overview(context) {
  const { cluster, signal } = context;
  const summary = h('.stack');
  const nodes = h('div');
  const tiers = h('div');
  const tiering = card({ title: 'Data tiering' }, tiers);
  const history = charts(context);
  const details = h('.stack',
    groupScope(context),
    h('.split', topology(context), timeline(context, history.mark)),
    history.el,
    card({ title: 'Nodes' }, nodes),
    tiering);
  cluster.watch(signal, () => {
    const { report, error } = cluster;
    details.hidden = !report;
    if (report) {
      patch(summary, headline(report, Boolean(error)), findings(report), groups(report));
      patch(nodes, wideTable('Nodes', nodeColumns(report), report.members));
      const tiered = report.members.filter((m) => m.node?.tiering);
      tiering.hidden = tiered.length === 0;
      patch(tiers, tiered.length > 0 && wideTable('Data tiering', tieringColumns(), tiered));
    } else {
      patch(summary, page({ title: 'Overview' }, h('.card', error ? failure(error) : loading())));
    }
  });
  return [summary, details];
}

function headline(report, stale) {
  const verdict = verdicts[stale ? 'unknown' : report.verdict];
  const nodes = report.members.map((m) => m.node).filter(Boolean);
  const memory = (report.members.find((m) => m.id === report.leader)?.node ?? nodes[0])?.memory;
  const p99 = format.max(nodes, (n) => n.load.latency_p99_ms);
  return h('header.headline',
    h('.verdict', h('.verdict-icon', { class: verdict.tone }, icon(verdict.icon)), h('div',
      h('h1', h('span.sr-only', 'Overview: '), verdict.label),
      h('p.muted', stale ? `Last seen ${report.verdict} at ${format.clock(report.time)}` : describe(report)))),
    report.groups ? groupTotals(report.groups) : h('dl.stats',
      stat('Commands', format.compact(Math.round(format.sum(nodes, (n) => n.load.commands_per_second))), '/s'),
      stat('Latency p99', p99 ? format.millis(p99) : '–'),
      stat('Keys', memory ? format.compact(memory.keys) : '–'),
      stat('Data', memory ? format.size(memory.data_bytes) : '–', memory?.maxmemory > 0 && `of ${format.size(memory.maxmemory)}`)));
}

function describe({ members, group, verdict, rejects_writes: rejects, tolerated_failures: tolerated }) {
  const up = `${members.filter((m) => m.up).length} of ${format.plural(members.length, 'node')} up${group ? ` in ${group}` : ''}`;
  if (verdict === 'unavailable') return `${up} · ${group ? 'some slots are not served' : 'cannot commit writes'}`;
  if (rejects) return `${up} · rejects writes`;
  return `${up} · tolerates ${tolerated > 0 ? format.plural(tolerated, 'failure') : 'no further failure'}`;
}

const severities = { critical: ['bad', 'error'], warning: ['warn', 'warning'], notice: ['note', 'info'] };

// The findings whose next step is to look at the hottest or the largest keys.
const keyFindings = new Set(['hot-key', 'maxmemory']);

function findings(report) {
  return report.findings?.length > 0 && h('ul.findings', { 'aria-label': 'Findings' }, report.findings.map((f) => {
    const [tone, name] = severities[f.severity];
    return h('li', { class: tone }, icon(name),
      h('div', h('strong', h('span.sr-only', `${f.severity}: `), f.cause, f.key && [' ', h('code.bytes', f.key)]),
        h('p', f.next_step, keyFindings.has(f.code) && [' ', h('a', { href: '#/top' }, 'Open Top keys')])),
      h('code.finding-code', f.code));
  }));
}

function nodeColumns(report) {
  const column = (title, cell, kind = 'number') => ({ title, class: kind, cell: (m) => (m.node ? cell(m.node, m) : h('span.muted', '–')) });
  const recoveryPoint = (m) => (m.recovery_point_seconds === undefined ? 'unknown' : `${m.recovery_point_seconds.toFixed(2)} s`);
  const learnerColumn = { title: 'Recovery point', class: 'number', cell: (m) => (m.learner ? recoveryPoint(m) : h('span.muted', '–')) };
  const roleTone = (m) => (m.up ? m.id === report.leader && 'accent' : 'bad');
  return [
    { title: 'Node', cell: (m) => h('span.named', h('span.dot', { class: memberTone(report, m) }), h('strong', m.id), h('span.muted', m.resp)) },
    { title: 'Role', cell: (m) => badge(memberRole(m), roleTone(m)) },
    column('Lag', (_, m) => format.count(m.lag)),
    ...(report.members.some((m) => m.learner) ? [learnerColumn] : []),
    column('Commands/s', (n) => format.count(n.load.commands_per_second)),
    column('Disk p99', (n) => (n.disk.recent_syncs ? format.millis(n.disk.sync_p99_ms) : '–')),
    column('Disk free', ({ disk }) => [format.size(disk.free_bytes), disk.total_bytes > 0 && meter(disk.free_bytes / disk.total_bytes, disk.low && 'bad')]),
    column('Memory', (n) => format.size(n.memory.resident_bytes)),
    column('Clients', (n) => format.count(n.clients.connected)),
    column('Uptime', (n) => format.between(n.started, report.time)),
    column('Version', (n) => h('span.muted.clip', { title: n.version }, n.version), 'version'),
  ];
}

function tieringColumns() {
  const column = (title, cell) => ({ title, class: 'number', cell: (m) => cell(m.node.tiering, m.node.memory) });
  return [
    { title: 'Node', cell: (m) => h('strong', m.id) },
    column('Cold', (t) => format.size(t.cold_bytes)),
    column('Cannot go cold', (t) => format.size(t.pinned_bytes)),
    column('Disk holds', ({ disk_capacity_bytes: holds }, { data_bytes: data }) => (holds > 0 ? [format.size(holds), meter(Math.min(data / holds, 1), data > holds && 'bad')] : '–')),
    column('Full in', (t) => (t.disk_full_in_seconds ? format.duration(t.disk_full_in_seconds) : '–')),
    column('Disk reads/s', (t) => format.count(t.disk_reads_per_second)),
    column('Miss rate', (t) => `${Math.round(100 * t.miss_rate)}%`),
    column('Read p99', (t) => (t.read_p99_ms ? format.millis(t.read_p99_ms) : '–')),
  ];
}
