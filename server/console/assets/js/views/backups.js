import { callJSON, change, poll } from '../api.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { badge, button, card, copy, empty, iconButton, loading, page, showFailure, stat, toast, wideTable } from '../ui.js';

/** @import { Context } from '../shell.js' */

/** @param {Context} context */
export function backups({ signal, identity }) {
  const body = h('.stack', h('.card', loading()));
  const load = async () => patch(body, render(await callJSON('RAFT.INSPECT', 'BACKUPS')));
  poll({ signal, interval: 30_000, load, fail: showFailure(body) }); // each call lists the store
  const save = async () => {
    await change([['BGSAVE']]);
    toast(`${identity.node} is writing dump.rdb to its data directory`);
  };
  return page({
    title: 'Backups',
    summary: `Scheduled backups and the recovery archive, as ${identity.node} sees them.`,
    actions: [iconButton('refresh', 'Refresh', load), button('Save dump.rdb', save, { icon: 'download' })],
  }, body);
}

function render(report) {
  if (!report.location) {
    return h('.card', empty('archive', 'This node takes no backups',
      'Start the nodes with ', h('code', '--backup-to'), ' and a directory or an s3:// URL, for scheduled backups and point-in-time recovery.'));
  }
  const { archive, files } = report;
  const problems = [report.error, report.failing && 'The last scheduled backup failed. The timeline and the log have the reason.', archive?.error].filter(Boolean);
  const latest = files.find((f) => f.finished);
  return [
    problems.length > 0 && h('ul.findings', problems.map((text) => h('li.warn', icon('warning'), h('strong', text)))),
    h('dl.stats.card',
      stat('Last backup', latest ? `${format.between(latest.time, report.time)} ago` : 'None yet'),
      stat('Schedule', `every ${format.duration(report.every_seconds)}`),
      stat('Keeps', report.keep ? format.plural(report.keep, 'backup') : 'all'),
      stat('Archive lag', archive ? format.millis(Math.round(archive.lag_seconds * 1000)) : 'Off')),
    archive && card({ title: 'Point-in-time recovery', note: archive.writer && `archived by ${archive.writer}` }, recovery(report)),
    card({ title: 'Backup files', note: report.location }, files.length ? wideTable('Backup files', fileColumns, files) : empty('archive', 'No backups yet'))];
}

export const shellQuote = (text) => (/^[\w/.:@%+=-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

function recovery({ location, archive }) {
  if (!archive.ranges.length) return empty('clock', 'Nothing can be restored yet', 'The archive needs a verified base snapshot of every group. raftkv restore --list shows any earlier periods.');
  const command = `raftkv restore ${shellQuote(location)} --list`;
  const point = (p) => [format.date(p.time), ' ', h('span.muted', `index ${p.index}`)];
  return [
    wideTable('Restorable periods', [
      { title: 'Restorable from', cell: (r) => point(r.from) },
      { title: 'To', cell: (r) => point(r.to) },
      { title: 'Length', class: 'number', cell: (r) => format.between(r.from.time, r.to.time) },
    ], archive.ranges),
    h('.card-foot', h('p.muted', 'This command lists the destructive commands. Replace --list with --until and an index or time to restore the state just before it.'),
      h('.named', h('pre.snippet', command), iconButton('copy', 'Copy the command', () => copy(command))))];
}

const fileColumns = [
  { title: 'Started', cell: (f) => format.date(f.time) },
  { title: 'State', cell: (f) => (f.finished ? badge('complete', 'ok') : badge('unfinished')) },
  { title: 'Node', cell: (f) => f.node },
  { title: 'File', class: 'command', cell: (f) => h('code.clip.muted', { title: f.name }, f.name) },
];
