// The overview's charts. Each node keeps an hour of samples; the page fetches only the new ones.

import { callJSON, poll } from '../api.js';
import { Chart } from '../chart.js';
import { fill, h } from '../dom.js';
import * as format from '../format.js';
import { failure, segmented } from '../ui.js';

/** @import { Context } from '../shell.js' */

const hour = 3_600_000;

// Each range has a bucket size that holds at least two of the nodes' 2-second samples.
const ranges = [
  { label: '5m', span: 300_000, step: 4000 },
  { label: '15m', span: 900_000, step: 6000 },
  { label: '1h', span: hour, step: 20_000 },
];

/**
 * charts returns {el, mark}. mark sets the times of elections.
 * @param {Context} context
 */
export function charts({ cluster, signal, state }) {
  state.range ??= ranges[0];
  state.samples ??= new Map(); // by node ID; those of a node that goes down stay on the charts
  let marks = [];
  const panels = {
    throughput: new Chart({ title: 'Throughput', note: 'commands per second', format: format.compact, signal }),
    latency: new Chart({ title: 'Latency', note: 'on the slowest node', format: format.millis, signal }),
    disk: new Chart({ title: 'Disk latency', note: 'log writes', format: format.millis, signal }),
    memory: new Chart({ title: 'Memory', note: 'resident, and data size', format: format.size, binary: true, signal }),
  };
  const grid = h('.chart-grid', Object.values(panels).map((chart) => chart.el));
  const draw = () => {
    if (!cluster.report) return;
    const { times, ...series } = buildSeries(cluster.report, state.range, state.samples);
    for (const [name, chart] of Object.entries(panels)) chart.show({ times, series: series[name], marks });
  };
  const load = async () => {
    if (!cluster.report && state.samples.size) return; // there is nothing to draw them on
    await fetchSamples(cluster.report, state.samples);
    draw();
  };
  const fail = (error) => error.kind === 'denied' && fill(grid, h('.card', failure(error)));
  poll({ signal, interval: 2000, load, fail });
  cluster.addEventListener('change', draw, { signal, once: true });
  const picker = segmented('Time range', ranges.map((r) => [r, r.label]), state.range, (range) => {
    state.range = range;
    draw();
  });
  return {
    el: h('section.stack.tight',
      h('header.section-head', h('h2', 'Performance'), h('ul.legend', h('li', h('span.swatch.election'), 'Election')), picker), grid),
    mark: (times) => { marks = times; },
  };
}

async function fetchSamples(report, samples) {
  const newest = (id) => samples.get(id)?.at(-1)?.time ?? 0;
  const live = report?.members.filter((m) => m.node) ?? [];
  const since = live.length ? Math.min(...live.map((m) => Math.max(newest(m.id), Date.parse(m.node.started)))) : 0;
  for (const [id, fresh] of Object.entries(await callJSON('RAFT.INSPECT', 'HISTORY', since))) {
    const last = newest(id);
    const all = [...samples.get(id) ?? [], ...fresh.filter((s) => s.time > last)];
    samples.set(id, all.filter((s) => s.time > all.at(-1).time - hour));
  }
}

function buildSeries(report, { span, step }, samples) {
  const end = Math.floor(Date.parse(report.time) / step) * step;
  const times = Array.from({ length: span / step + 1 }, (_, i) => end - span + i * step);
  const nodes = report.members.map(({ id }, i) => {
    /** @type {object[][]} */
    const buckets = times.map(() => []);
    for (const sample of samples.get(id) ?? []) buckets[Math.round((sample.time - times[0]) / step)]?.push(sample);
    return { name: id, color: `series${i % 5}`, buckets };
  });
  const mean = (field) => (bucket) => (bucket.length ? format.sum(bucket, (s) => s[field]) / bucket.length : null);
  const peak = (field) => (bucket) => format.max(bucket, (s) => s[field]) || null; // 0 means that nothing was measured
  const perNode = (reduce, style) => nodes.map(({ name, color, buckets }) => ({ name, color, values: buckets.map(reduce), ...style }));
  const across = (reduce, combine = format.max) => times.map((_, i) => combine(nodes, (n) => reduce(n.buckets[i]) ?? 0) || null);
  // No errors is a value, not a gap: the line and the legend return to 0.
  const errors = across(mean('errors_per_second'), format.sum).map((sum, i) => sum ?? (nodes.some((n) => n.buckets[i].length) ? 0 : null));
  const limit = format.max(report.members, (m) => m.node?.memory.maxmemory ?? 0);
  const data = across(peak('data_bytes'));
  return {
    times,
    throughput: [...perNode(mean('commands_per_second'), { filled: true }), ...errors.some(Boolean) ? [{ name: 'errors', color: 'broken', values: errors }] : []],
    latency: [
      { name: 'p99', color: 'strong', values: across(peak('latency_p99_ms')) },
      { name: 'p50', color: 'idle', values: across(peak('latency_p50_ms')), filled: true }],
    disk: perNode(peak('sync_ms')),
    memory: [...perNode(peak('resident_bytes')), { name: 'data', color: 'idle', values: data, filled: true },
      // A distant limit would flatten the other lines.
      ...limit && format.max(data) > limit / 4 ? [{ name: 'maxmemory', color: 'broken', dashed: true, values: times.map(() => limit) }] : []],
  };
}
