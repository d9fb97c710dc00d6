// Plots a time series, and lists its settings, labels and rules.

import { call, pairs } from '../api.js';
import { Chart } from '../chart.js';
import { fill, h } from '../dom.js';
import * as format from '../format.js';
import { bytesText, failure, keyLink, loading, stat, table } from '../ui.js';

/** @import { Column } from '../ui.js' */

export const seriesType = 'TSDB-TYPE';

const maxBuckets = 200;
const hour = 3_600_000;
/**
 * A range ends at the newest sample, as the retention does.
 * @type {[label: string, span: number][]}
 */
const ranges = [['All samples', Infinity], ['Last 5 minutes', hour / 12], ['Last hour', hour], ['Last day', 24 * hour], ['Last 30 days', 720 * hour]];
const aggregators = ['avg', 'min', 'max', 'sum', 'count', 'first', 'last', 'range', 'std.p', 'twa'];

const span = (ms) => (ms < 1000 ? `${ms} ms` : format.duration(ms / 1000));
const isDate = (time) => !Number.isNaN(new Date(time).getTime());
const moment = (time) => (isDate(time) ? format.date(time) : String(time));

const timeAxis = {
  ticks: (start, end, limit) => {
    const count = start === end ? 1 : Math.max(1, Math.floor(limit / 2.5));
    return Array.from({ length: count }, (_, i) => start + (i + 0.5) * (end - start) / count).map(Math.round);
  },
  tickLabel: moment,
  label: moment,
};

export function seriesValue({ db, key }) {
  const el = h('.series', loading());
  const details = h('div');
  const note = h('p.muted', { role: 'status' });
  const select = (label, options) => h('select.input', { 'aria-label': label, onchange: refresh }, options.map((text) => h('option', text)));
  const range = select('Range', ranges.map(([text]) => text));
  const aggregator = select('Aggregation', aggregators);
  const chart = new Chart({
    title: 'Samples', timeAxis, signal: new AbortController().signal,
    format: (n) => (Math.abs(n) >= 1e5 ? format.compact(n) : String(Number(n.toPrecision(6)))),
  });
  let latest = 0; // the number of the last request, so that a slow reply does not replace a newer one

  async function load(request) {
    const info = Object.fromEntries(pairs(await call(['TS.INFO', key], { db })));
    const from = Math.max(info.firstTimestamp, info.lastTimestamp - ranges[range.selectedIndex][1]);
    const bucket = Math.ceil((info.lastTimestamp - from + 1) / maxBuckets);
    const args = ['TS.RANGE', key, BigInt(from), '+', 'COUNT', 2 * maxBuckets, 'ALIGN', '-', 'AGGREGATION', aggregator.value, BigInt(bucket)];
    const rows = await call(args.map(String), { db });
    if (request !== latest) return;
    if (!details.isConnected) fill(el, h('.series-options', range, aggregator, note), chart.el, details);
    fill(note, rows.length ? `${format.plural(rows.length, 'bucket')} of ${span(bucket)}` : 'No samples');
    fill(details, describe(info, db));
    chart.el.hidden = rows.length === 0;
    const values = rows.map(([, text]) => (Number.isFinite(Number(text)) ? Number(text) : null));
    if (rows.length) chart.show({ times: rows.map(([time]) => time), series: [{ name: aggregator.value, color: 'series0', values }], marks: [] });
  }

  function refresh() {
    load(++latest).catch((error) => fill(el, failure(error)));
  }

  refresh();
  return el;
}

function describe(info, db) {
  const link = (key) => h('a', { href: keyLink(db, key) }, bytesText(key));
  /** @type {Column<[string, string]>[]} */
  const labelColumns = [{ title: 'Label', cell: ([name]) => bytesText(name) }, { title: 'Value', cell: ([, value]) => bytesText(value) }];
  /** @type {Column<[string, [number, string]]>[]} */
  const ruleColumns = [
    { title: 'Rule to', cell: ([destination]) => link(destination) },
    { title: 'Aggregation', cell: ([, [, kind]]) => kind.toLowerCase() },
    { title: 'Bucket', cell: ([, [duration]]) => span(duration) },
  ];
  return [
    h('dl.parameters',
      stat('Samples', format.count(info.totalSamples)),
      info.totalSamples > 0 && stat('Newest', moment(info.lastTimestamp)),
      stat('Retention', info.retentionTime ? span(info.retentionTime) : 'Forever'),
      stat('Duplicates', info.duplicatePolicy ?? 'block'),
      info.sourceKey !== null && stat('Compaction of', link(info.sourceKey))),
    info.labels.length > 0 && table('Labels', labelColumns, pairs(info.labels)),
    info.rules.length > 0 && table('Compaction rules', ruleColumns, pairs(info.rules)),
  ];
}
