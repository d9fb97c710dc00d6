import { callJSON, poll } from '../api.js';
import { h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { card, empty, iconButton, loading, showFailure } from '../ui.js';
import { showRestore } from './restore.js';

/** @import { Context } from '../shell.js' */

const kinds = {
  election: { label: 'Election', icon: 'crown' },
  membership: { label: 'Membership', icon: 'database' },
  sharding: { label: 'Sharding', icon: 'overview' },
  setting: { label: 'Setting', icon: 'overview' },
  acl: { label: 'Access', icon: 'user' },
  destructive: { label: 'Destructive command', icon: 'trash', tone: 'bad' },
  backup: { label: 'Backup', icon: 'archive' },
};

/**
 * timeline lists the events of all nodes, and reports the times of elections to onElections.
 * @param {Context} context
 */
export function timeline({ signal, cluster }, onElections) {
  const list = h('.timeline', { tabindex: 0, role: 'group', 'aria-label': 'Events' }, loading());
  const load = async () => {
    const events = await callJSON('RAFT.INSPECT', 'EVENTS');
    onElections(events.filter((e) => e.kind === 'election' && e.text.endsWith(' is the leader')).map((e) => Date.parse(e.time)));
    patch(list, events.length ? h('ol', events.map((e) => item(e, cluster))) : empty('clock', 'Nothing has happened yet'));
  };
  poll({ signal, interval: 3000, load, fail: showFailure(list) });
  return card({ title: 'Timeline' }, list);
}

function item(event, cluster) {
  const kind = kinds[event.kind] ?? { label: event.kind, icon: 'info' };
  const today = new Date(event.time).toDateString() === new Date().toDateString();
  // File names and ACL rules are long, so they go on the second line.
  const [, title = event.text, detail] = event.text.match(/^(backup written|user \S+ set) to (?:.*\/(?=raftkv-))?(.*)/s) ?? [];
  const facts = [event.user && `by ${event.user} from ${event.address}`, event.index && `index ${event.index}`].filter(Boolean);
  return h('li', h('span.event-icon', { class: kind.tone }, icon(kind.icon)),
    h('div', h('p', h('bdi', title)), detail && h('small.muted.clip', { title: event.text }, detail), (facts.length > 0 || !detail) && h('small.muted', facts.join(' · ') || kind.label)),
    h('time.muted', { datetime: event.time }, (today ? format.clock : format.date)(event.time)),
    iconButton('archive', 'Restore command', () => showRestore(event, cluster.report)));
}
