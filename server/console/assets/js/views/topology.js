// Draws the members and the links between them. Members keep their places when the leader changes.

import { memberRole, memberTone } from '../cluster.js';
import { h, onResize, patch, svg } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';

/** @import { Context } from '../shell.js' */

/** @param {Context} context */
export function topology({ cluster, signal }) {
  const frame = h('.topology', { tabindex: 0, role: 'group', 'aria-label': 'Replication diagram' });
  const note = h('span.muted');
  const draw = () => {
    const { report } = cluster;
    if (!report || !frame.clientWidth) return;
    const leadership = report.leader ? `${report.leader} leads term ${report.term}` : 'no leader';
    patch(note, report.members.length === 1 ? 'a single node' : leadership);
    patch(frame, picture(report, frame.clientWidth));
  };
  cluster.watch(signal, draw);
  onResize(frame, signal, draw);
  const key = (kind, label) => h('li', h('span.swatch', { class: kind }), label);
  return h('section.card', h('header.card-head', h('h2', 'Replication'), note), frame,
    h('ul.legend', key('replicating', 'Log replication'), key('idle dashed', 'Standby link'), key('broken dashed', 'Fault')));
}

/** layout places n boxes on an ellipse. The picture is wider than available if they need it. */
function layout(n, available) {
  const width = Math.max(available, n <= 3 ? 280 : 100 * n + 20);
  const box = { w: Math.min(184, width / 2 - 24), h: 68 };
  const height = n <= 3 ? 272 : 76 * n;
  const angle = (i) => 2 * Math.PI * i / n + (n === 2 ? Math.PI / 2 : 0);
  const points = Array.from({ length: n }, (_, i) => [-Math.sin(angle(i)), -Math.cos(angle(i))]);
  const scale = (axis, extent, room) => {
    const values = points.map((p) => p[axis]);
    const [low, high] = [Math.min(...values), Math.max(...values)];
    return values.map((v) => Math.round(extent / 2 + (high - low < 0.01 ? 0 : ((v - low) / (high - low) - 0.5) * room)));
  };
  const xs = scale(0, width, Math.min(width - box.w - 8, 130 * Math.max(n, 3)));
  const ys = scale(1, height, height - box.h - 24);
  return { width, height, boxes: xs.map((x, i) => ({ x, y: ys[i], ...box })) };
}

function picture(report, available) {
  const { members } = report;
  const { width, height, boxes } = layout(members.length, available);
  const links = members.flatMap((a, i) => members.slice(0, i).map((b, j) => link(report, { ...a, box: boxes[i] }, { ...b, box: boxes[j] })));
  const description = [...members.map((m) => `${m.id}: ${memberRole(m)}`), ...links.filter((l) => l.kind === 'broken').map((l) => l.title)].join('. ');
  return svg('svg', { width, height, role: 'img', 'aria-label': description },
    links.map(drawLink), members.map((m, i) => drawMember(report, m, boxes[i])));
}

/** link describes the connection between two members. A one-way fault points in the failing direction. */
function link(report, a, b) {
  if (b.id === report.leader) [a, b] = [b, a];
  const state = (from, to) => from.node?.links[to.id];
  if (!a.up || !b.up) {
    if (!a.up) [a, b] = [b, a];
    return { from: a, to: b, kind: 'broken', label: a.id === report.leader && 'no response', title: `${b.id} is down` };
  }
  if (state(a, b)?.error || state(b, a)?.error) {
    if (!state(a, b)?.error) [a, b] = [b, a];
    const oneWay = b.node ? !state(b, a)?.error : state(a, b).inbound;
    return { from: a, to: b, kind: 'broken', arrow: oneWay, label: oneWay ? 'blocked one way' : 'cut', title: `${a.id} cannot reach ${b.id}: ${state(a, b).error}` };
  }
  if (a.id !== report.leader) return { from: a, to: b, kind: 'idle', title: `${a.id} and ${b.id} reach each other` };
  const roundTrip = state(a, b)?.round_trip_ms;
  return { from: a, to: b, kind: 'replicating', arrow: true, label: roundTrip > 0 && format.millis(roundTrip), title: `${a.id} replicates to ${b.id}; the label is the round trip` };
}

/** edge returns the point just outside a box, in the direction of another. */
function edge(box, toward) {
  const [dx, dy] = [toward.x - box.x, toward.y - box.y];
  const t = Math.min((box.w / 2 + 6) / Math.abs(dx), (box.h / 2 + 6) / Math.abs(dy));
  return { x: box.x + dx * t, y: box.y + dy * t };
}

/** labelPosition returns the middle of a link, or a place beside it if the label would cover it. */
function labelPosition(a, b, width) {
  const middle = { x: (a.x + b.x) / 2, y: (a.y + b.y) / 2 };
  if (Math.abs(b.x - a.x) > width + 24 || Math.abs(b.y - a.y) > 48) return middle;
  if (a.y === b.y) return { x: middle.x, y: middle.y - 48 };
  return { x: middle.x + Math.sign((b.x - a.x) * (b.y - a.y)) * (width / 2 + 8), y: middle.y - 8 };
}

function drawLink({ from, to, kind, arrow, label, title }) {
  const [a, b] = [edge(from.box, to.box), edge(to.box, from.box)];
  const degrees = Math.atan2(b.y - a.y, b.x - a.x) * 180 / Math.PI;
  const width = label && label.length * 6.2 + 16;
  const at = labelPosition(a, b, width);
  return svg('g.link', { class: kind }, svg('title', title),
    svg('path.wire', { d: `M${a.x} ${a.y}L${b.x} ${b.y}` }),
    kind === 'replicating' && svg('path.flow', { d: `M${a.x} ${a.y}L${b.x} ${b.y}` }),
    arrow && svg('path.arrow', { d: 'M1 0l-9 4.5v-9z', transform: `translate(${b.x} ${b.y}) rotate(${degrees})` }),
    label && svg('g', { transform: `translate(${Math.round(at.x)} ${Math.round(at.y)})` },
      svg('rect', { x: -width / 2, y: -10, width, height: 20, rx: 10 }), svg('text', { y: 4, 'text-anchor': 'middle' }, label)));
}

function drawMember(report, member, { x, y, w, h: height }) {
  const leads = member.up && member.id === report.leader;
  const tone = memberTone(report, member);
  const fit = (text, pixels) => (text.length * 7.5 > pixels ? `…${text.slice(1 - Math.floor(pixels / 7.5))}` : text);
  const wide = w >= 170;
  const left = wide ? 54 : 12;
  return svg('g.member', { class: `${tone}${leads ? ' leader' : ''}${member.up ? '' : ' down'}`, transform: `translate(${Math.round(x - w / 2)} ${y - height / 2})` },
    svg('title', `${member.id} at ${member.raft}`),
    svg('rect.box', { x: 0.5, y: 0.5, width: Math.round(w), height, rx: 10 }),
    wide && [svg('rect.tile', { x: 12, y: 18, width: 32, height: 32, rx: 8 }), icon(leads ? 'crown' : member.up ? 'database' : 'error', { x: 20, y: 26 })],
    svg('text.name', { x: left, y: 23 }, fit(member.id, w - left - 26)),
    svg('text.role', { x: left, y: 39 }, memberRole(member)),
    svg('text', { x: left, y: 55 }, detail(report, member, leads)),
    svg('circle', { cx: w - 14, cy: 18, r: 4 }));
}

function detail(report, { id, up, node, lag, silent_seconds: silent }, leads) {
  if (!up) return `silent for ${format.duration(silent ?? 0)}`;
  if (!node) return 'sends no report';
  if (node.loading) return 'loading';
  // On an idle cluster, a follower that the leader cannot reach has no lag.
  if (report.members.find((m) => m.id === report.leader)?.node?.links[id]?.error) return 'not replicating';
  const has = (code) => report.findings?.some((f) => f.code === code && f.severity !== 'notice' && f.nodes?.includes(id));
  if (has('disk-slow')) return `disk ${format.millis(node.disk.sync_p50_ms)}`;
  if (has('certificate')) return 'renew certificate';
  if (leads || !report.leader) return `index ${format.count(node.last_index)}`;
  return lag ? `${format.count(lag)} behind` : 'in sync';
}
