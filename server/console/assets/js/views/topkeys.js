import { callJSON, poll } from '../api.js';
import { fromGoString } from '../bytes.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { typeLabel } from '../types.js';
import { badge, button, bytesText, card, empty, failure, keyLink, loading, meter, page, showFailure, table } from '../ui.js';

/** @import { Context } from '../shell.js' */

/** @param {Context} context */
export function topKeys({ signal }) {
  const hot = h('div', loading());
  const large = h('div', loading());
  const progress = h('span');
  poll({ signal, interval: 2000, load: async () => patch(hot, hotTable(await callJSON('RAFT.INSPECT', 'HOTKEYS'))), fail: showFailure(hot) });

  // A scan costs the node CPU time, so it is repeated only on request.
  async function scan() {
    try {
      const result = await callJSON('RAFT.INSPECT', 'BIGKEYS');
      const scanned = format.plural(result.scanned, 'key');
      patch(progress, result.finished ? `${scanned} scanned at ${format.clock(result.finished)}` : `scanning, ${scanned} so far`);
      patch(large, largeTable(result));
      if (!result.finished && !signal.aborted) setTimeout(scan, 1000);
    } catch (error) {
      patch(large, failure(error));
    }
  }
  scan();
  return page({ title: 'Top keys', summary: 'The keys that take the most traffic and the most memory.' }, h('.split.even',
    card({ title: 'Hottest', note: 'sampled on all nodes' }, hot),
    card({ title: 'Largest', note: progress, actions: button('Scan again', scan, { kind: 'quiet', icon: 'refresh' }) }, large)));
}

const keyColumn = {
  title: 'Key',
  class: 'command',
  cell({ db, key }) {
    const name = fromGoString(key);
    const whole = key.endsWith('"'); // the server truncates long names
    return h('.named', whole ? h('a.clip', { href: keyLink(db, name) }, bytesText(name)) : h('span.clip', bytesText(name, name.length - 1)), db > 0 && badge(`db${db}`));
  },
};

function hotTable({ keys, per_second: total }) {
  if (!keys?.length) return empty('overview', 'No traffic', 'No key was accessed often in the last few seconds.');
  return table('Hottest keys', [
    keyColumn,
    { title: 'Per second', class: 'number', cell: (k) => format.count(k.per_second) },
    { title: 'Share', class: 'number', cell: (k) => [`${(100 * k.per_second / total).toFixed(1)}%`, meter(k.per_second / total)] },
  ], keys);
}

function largeTable({ keys }) {
  if (!keys.length) return empty('database', 'No keys');
  return table('Largest keys', [
    keyColumn,
    { title: 'Type', cell: (k) => h('span.muted', typeLabel(k.type)) },
    { title: 'Size', class: 'number', cell: (k) => [format.size(k.bytes), meter(k.bytes / keys[0].bytes)] },
  ], keys);
}
