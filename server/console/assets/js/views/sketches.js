// Shows the parameters of a probabilistic type, and how full it is.

import { call, pairs } from '../api.js';
import { fill, h } from '../dom.js';
import * as format from '../format.js';
import { bytesText, failure, loading, meter, stat, table } from '../ui.js';

/** @import { Column } from '../ui.js' */

const quantiles = [0, 0.5, 0.9, 0.99, 1];
const maxTopItems = 100;

// For each type: family is the prefix of its commands. inspect receives the reply of INFO by name, and
// returns {used, capacity, noun} if the value can fill up, a note, and further content.
export const sketches = {
  'MBbloom--': {
    family: 'BF',
    inspect: (info) => ({
      used: info['Number of items inserted'], capacity: info.Capacity, noun: 'item',
      note: info['Expansion rate'] === null ? 'This filter does not scale: it rejects new items when it is full.' : 'When it is full, another filter is added.',
    }),
  },
  MBbloomCF: {
    family: 'CF',
    inspect: (info) => ({
      used: info['Number of items inserted'], noun: 'slot',
      capacity: format.sum(Array.from({ length: info['Number of filters'] }, (_, i) => info['Number of buckets'] * info['Bucket size'] * info['Expansion rate'] ** i)),
      note: info['Expansion rate'] === 0 ? 'This filter does not scale: it rejects an item that finds no slot.' : 'When an item finds no slot, another filter is added.',
    }),
  },
  'CMSk-TYPE': {
    family: 'CMS',
    inspect: (info) => ({
      note: `A sketch never fills up, but its error grows with the total count. Most estimates are now too high by at most ${format.count(Math.ceil(2 * info.count / info.width))}.`,
    }),
  },
  'TopK-TYPE': {
    family: 'TOPK',
    async inspect(info, run) {
      const items = pairs(await run('LIST', 'WITHCOUNT'));
      /** @type {Column<[string, number]>[]} */
      const columns = [{ title: 'Item', cell: ([item]) => bytesText(item) }, { title: 'Estimated count', class: 'number', cell: ([, n]) => format.count(n) }];
      return {
        used: items.length, capacity: info.k, noun: 'item', note: 'When it is full, a more frequent item replaces the last.',
        content: items.length > 0 && table('Most frequent items', columns, items.slice(0, maxTopItems)),
      };
    },
  },
  'TDIS-TYPE': {
    family: 'TDIGEST',
    async inspect(info, run) {
      const values = await run('QUANTILE', ...quantiles);
      const columns = [{ title: 'Quantile', cell: (i) => String(quantiles[i]) }, { title: 'Estimated value', class: 'number', cell: (i) => values[i] }];
      return {
        used: info['Merged nodes'] + info['Unmerged nodes'], capacity: info.Capacity, noun: 'node', note: 'When it is full, nodes are merged.',
        content: info.Observations > 0 && table('Quantiles', columns, [...quantiles.keys()]),
      };
    },
  },
};

export function sketchValue({ db, key, type }) {
  const el = h('.sketch', loading());
  const { family, inspect } = sketches[type];
  const run = (name, ...args) => call([`${family}.${name}`, key, ...args], { db });
  async function load() {
    const info = pairs(await run('INFO'));
    const { used, capacity, noun, note, content } = await inspect(Object.fromEntries(info), run);
    fill(el,
      h('.fullness', capacity > 0 && [
        h('p', h('strong', `${Math.floor(100 * used / capacity)}% full`), ` ${format.count(used)} of ${format.plural(capacity, noun)}`),
        meter(used / capacity),
      ], h('p.muted', note)),
      h('dl.parameters', info.map(([name, value]) => stat(name[0].toUpperCase() + name.slice(1), parameter(name, value)))),
      content);
  }
  load().catch((error) => fill(el, failure(error)));
  return el;
}

function parameter(name, value) {
  if (name === 'Size' || name === 'Memory usage') return format.size(value);
  if (value === null) return 'None';
  return typeof value === 'number' ? format.count(value) : String(Number(value));
}
