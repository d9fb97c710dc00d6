import { callJSON } from '../api.js';
import { form } from '../dialog.js';
import { h } from '../dom.js';
import * as format from '../format.js';
import { copy } from '../ui.js';
import { shellQuote } from './backups.js';

/** showRestore shows the command that restores the state just before an event of the timeline. */
export async function showRestore(event, report) {
  const title = 'Restore the state before this event';
  const { location, archive } = await callJSON('RAFT.INSPECT', 'BACKUPS');
  if (!archive) return form({ title }, h('p', 'This node keeps no archive. Point-in-time recovery needs ', h('code', '--backup-to'), '.'));
  // The index of a flush is more exact than its time, but each group has its own indexes.
  const byIndex = !report.group && event.kind === 'destructive' && /^(FLUSHALL|FLUSHDB|SWAPDB)/.test(event.text);
  const until = byIndex ? event.index : new Date(event.time).toISOString();
  const cluster = report.group ? '' : ` --cluster ${shellQuote(report.cluster_id)}`;
  const command = `raftkv restore ${shellQuote(location)}${cluster} --until ${until} --node-id restored`;
  return form({ title, action: 'Copy', submit: () => copy(command) },
    h('p', h('bdi', event.text), ' at ', h('time', format.date(event.time))),
    h('pre.snippet', command),
    h('p.muted', 'It creates the first node of a new cluster, and does not change this cluster. The Backups view lists the periods that can be restored.'));
}
