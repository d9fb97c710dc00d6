// A time series chart with a read-out that follows the pointer or the arrow keys.

import { h, onResize, patch, svg } from './dom.js';
import { clock, max, minute } from './format.js';

/**
 * @typedef {{name: string, color: string, dashed?: boolean, filled?: boolean, values: (number | null)[]}} Series
 * @typedef {{times: number[], series: Series[], marks: number[]}} Data
 * @typedef {(value: number) => string} Format
 * @typedef {{ticks: (start: number, end: number, limit: number) => number[], tickLabel: Format, label: Format}} TimeAxis
 */

const height = 168;
const margin = { top: 12, right: 4, bottom: 24, left: 58 };

const recentTimes = { ticks: timeTicks, tickLabel: minute, label: clock };

export class Chart {
  /** @type {Data | null} */
  #data = null;
  #cursor = NaN; // a time, so that the read-out stays on its sample while the chart scrolls; NaN for none
  #plot = svg('svg', { height, 'aria-hidden': 'true' });
  #tooltip = h('.chart-tooltip', { 'aria-hidden': 'true' });
  #legend = h('ul.legend');
  #readout = h('.sr-only', { 'aria-live': 'polite' });
  #frame;

  /**
   * format labels values. If binary is set, the axis steps in powers of two. timeAxis places and
   * labels times, and by default suits the last hours.
   * @param {{title: string, note?: string, format: Format, binary?: boolean, signal: AbortSignal, timeAxis?: TimeAxis}} options
   */
  constructor({ title, note, format, binary, signal, timeAxis = recentTimes }) {
    this.format = format;
    this.binary = binary;
    this.timeAxis = timeAxis;
    this.#frame = h('.chart-frame', {
      tabindex: 0,
      role: 'application',
      'aria-roledescription': 'chart',
      'aria-label': `${title}. Use the arrow keys to read values.`,
      onpointermove: (event) => this.#point(event),
      onpointerdown: (event) => this.#point(event),
      onpointerleave: (event) => { if (event.pointerType === 'mouse') this.#moveTo(null); },
      onblur: () => this.#moveTo(null),
      onkeydown: (event) => this.#key(event),
    }, this.#plot, this.#tooltip);
    this.el = h('section.card.chart', h('header.card-head', h('h3', title), h('span.muted', note)), this.#frame, this.#legend, this.#readout);
    onResize(this.#frame, signal, () => this.#draw());
  }

  /**
   * show draws series, which have one value or null for each of times. marks lists the times of elections.
   * @param {Data} data
   */
  show({ times, series, marks }) {
    this.#data = { times, series, marks };
    this.#draw();
  }

  /** @param {PointerEvent} event */
  #point(event) {
    const { left, width } = this.#frame.getBoundingClientRect();
    const fraction = (event.clientX - left - margin.left) / (width - margin.left - margin.right);
    if (!this.#data) return;
    const { times } = this.#data;
    const distances = times.map((time) => Math.abs(time - times[0] - fraction * (times[times.length - 1] - times[0])));
    this.#moveTo(distances.indexOf(Math.min(...distances)));
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    if (!this.#data) return;
    const { times, series } = this.#data;
    const at = times.indexOf(this.#cursor);
    const step = event.shiftKey ? 10 : 1;
    const to = { ArrowLeft: at < 0 ? Infinity : at - step, ArrowRight: at < 0 ? Infinity : at + step, Home: 0, End: Infinity, Escape: null }[event.key];
    if (to === undefined) return;
    event.preventDefault();
    this.#moveTo(to);
    const i = times.indexOf(this.#cursor);
    if (i >= 0) this.#readout.textContent = `${this.timeAxis.label(times[i])}: ${series.map((s) => `${s.name} ${this.#label(s.values[i])}`).join(', ')}`;
  }

  /** @param {number | null} index */
  #moveTo(index) {
    const times = this.#data?.times ?? [];
    this.#cursor = index === null ? NaN : times[Math.max(0, Math.min(times.length - 1, index))];
    this.#draw();
  }

  /** @param {number | null | undefined} value */
  #label(value) {
    return value == null ? '–' : this.format(value);
  }

  #draw() {
    const width = this.#frame.clientWidth;
    if (!this.#data || !width) return;
    const { times, series, marks } = this.#data;
    const [start, end] = [times[0], times[times.length - 1]];
    const ticks = valueTicks(-max(series, (s) => max(s.values, (v) => -(v ?? 0))), max(series, (s) => max(s.values, (v) => v ?? 0)), this.binary);
    const [right, bottom] = [width - margin.right, height - margin.bottom];
    /** @param {number} time */
    const x = (time) => +(margin.left + (end > start ? (time - start) / (end - start) : 0.5) * (right - margin.left)).toFixed(1);
    /** @param {number} value */
    const y = (value) => +(bottom - (value - ticks[0]) / (ticks[ticks.length - 1] - ticks[0]) * (bottom - margin.top)).toFixed(1);
    /** @type {(kind: string, time: number) => SVGElement} */
    const vertical = (kind, time) => svg(`path.${kind}`, { d: `M${Math.round(x(time)) + 0.5} ${margin.top}V${bottom}` });
    const at = times.indexOf(this.#cursor);
    patch(this.#plot,
      ticks.map((value) => [
        svg('path', { class: value ? 'grid' : 'axis', d: `M${margin.left} ${Math.round(y(value)) + 0.5}H${right}` }),
        svg('text', { x: margin.left - 8, y: y(value) + 4, 'text-anchor': 'end' }, value ? this.format(value) : '0')]),
      this.timeAxis.ticks(start, end, (right - margin.left) / 64).filter((time) => x(time) < width - 16).map((time) => [
        svg('path.axis', { d: `M${Math.round(x(time)) + 0.5} ${bottom}v4` }),
        svg('text', { x: x(time), y: height - 5, 'text-anchor': 'middle' }, this.timeAxis.tickLabel(time))]),
      marks.filter((time) => time >= start).map((time) => vertical('mark', Math.min(time, end))),
      series.map((s) => svg('g', { class: s.color }, runs(s.values).map((run) => {
        const line = `M${run.map(([i, value]) => `${x(times[i])} ${y(value)}`).join('L')}`;
        return [
          s.filled && svg('path.area', { d: `${line}V${bottom}H${x(times[run[0][0]])}z` }),
          svg('path.line', { class: run.length === 1 ? 'lone' : s.dashed && 'dashed', d: `${line}h0` })];
      }))),
      at >= 0 && [vertical('cursor', times[at]),
        series.map((s) => s.values[at] != null && svg('circle', { class: s.color, cx: x(times[at]), cy: y(s.values[at]), r: 3.5 }))],
      series.every((s) => s.values.every((v) => v == null))
        && svg('text', { x: (margin.left + right) / 2, y: bottom / 2 - 4, 'text-anchor': 'middle' }, 'No samples in this period'));

    /** @type {(s: Series, value?: number | null) => HTMLElement} */
    const entry = (s, value) => h('li', h('span.swatch', { class: `${s.color}${s.dashed ? ' dashed' : ''}` }), h('span', s.name), h('b', this.#label(value)));
    patch(this.#legend, series.map((s) => entry(s, s.values.at(-1) ?? s.values.at(-2))));
    patch(this.#tooltip, at >= 0 && [h('time', this.timeAxis.label(times[at])), h('ul', series.map((s) => entry(s, s.values[at])))]);
    if (at >= 0) {
      const flip = x(times[at]) > width / 2;
      this.#tooltip.style.left = `${x(times[at]) + (flip ? -12 - this.#tooltip.offsetWidth : 12)}px`;
    }
  }
}

/**
 * runs returns the stretches of [index, value] that have no null, so that an outage shows as a gap.
 * @type {(values: (number | null)[]) => [number, number][][]}
 */
function runs(values) {
  /** @type {[number, number][][]} */
  const all = [];
  values.forEach((value, i) => {
    if (value == null) return;
    if (values[i - 1] == null) all.push([]);
    all[all.length - 1].push([i, value]);
  });
  return all;
}

/**
 * valueTicks returns round values that cover smallest, which is not positive, and largest, which is not negative.
 * @type {(smallest: number, largest: number, binary?: boolean) => number[]}
 */
function valueTicks(smallest, largest, binary) {
  const top = smallest || largest ? largest : 4;
  const rough = top / 4 - smallest / 4;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = binary ? 2 ** Math.ceil(Math.log2(rough)) : power * ([1, 2, 2.5, 5].find((n) => n * power >= rough * 0.999) ?? 10);
  const first = Math.floor(smallest / step);
  return Array.from({ length: Math.ceil(top / step) - first + 1 }, (_, i) => (first + i) * step);
}

/** @type {TimeAxis['ticks']} */
function timeTicks(start, end, limit) {
  const step = 60_000 * ([1, 2, 5, 10, 15].find((n) => (end - start) / (n * 60_000) <= limit) ?? 30);
  const first = Math.ceil(start / step) * step;
  return Array.from({ length: Math.floor((end - first) / step) + 1 }, (_, i) => first + i * step);
}
