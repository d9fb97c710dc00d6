// Subscribes to channels and patterns, shows the messages as they arrive, and publishes.

import { change } from '../api.js';
import { escape, unescape } from '../bytes.js';
import { field, form, input } from '../dialog.js';
import { fill, h, patch } from '../dom.js';
import { toFailure } from '../failure.js';
import * as format from '../format.js';
import { maxEntries, Subscriber } from '../subscriber.js';
import { badge, button, bytesText, card, empty, iconButton, page, segmented } from '../ui.js';
import { bytesField } from './editor.js';

/** @import { Context } from '../shell.js' */

const previewBytes = 300;

/** @param {Context} context */
export function pubsub({ signal, state }) {
  state.subscriber ??= new Subscriber();
  const { subscriber } = state;
  const watch = (render) => subscriber.addEventListener('change', render, { signal });
  const view = h('.pubsub', subscriptionCard(subscriber, watch), publishCard(), messageCard(subscriber, watch));
  signal.addEventListener('abort', () => subscriber.disconnect());
  subscriber.connect();
  return page({ title: 'Pub/sub', summary: 'Messages are not stored, so you see only those that arrive while this view is open.' }, view);
}

/** submitter returns a handler for a form, which shows the error of action in the element problem. */
const submitter = (problem, action) => async (event) => {
  event.preventDefault();
  fill(problem);
  try {
    await action();
  } catch (error) {
    fill(problem, toFailure(error).message);
  }
};

function subscriptionCard(subscriber, watch) {
  const placeholders = { Channel: 'Channel, such as news', Pattern: 'Pattern, such as orders:*' };
  const name = input('', { 'aria-label': 'Channel or pattern', placeholder: placeholders.Channel, required: true, autofocus: true });
  const problem = h('p.form-error', { role: 'alert' });
  const refusal = h('p.form-error', { role: 'alert' });
  const list = h('ul.subscriptions');
  let kind = 'Channel';
  const kinds = segmented('Subscribe to', Object.keys(placeholders).map((k) => [k, k]), kind, (k) => {
    kind = k;
    name.placeholder = placeholders[k];
  });
  const onsubmit = submitter(problem, () => {
    subscriber.add(unescape(name.value), kind === 'Pattern');
    name.value = '';
  });
  const remove = (subscription) => {
    subscriber.remove(subscription);
    name.focus();
  };
  watch(() => {
    const refused = subscriber.refusal;
    patch(refusal, refused && ['Cannot subscribe to ', bytesText(refused.name, 80), `: ${refused.reason}`]);
    patch(list, subscriber.subscriptions.map((s) => h('li', h('span.dot', { class: s.active ? 'ok' : 'idle' }), h('span.clip', bytesText(s.name)), s.pattern && badge('pattern'),
      iconButton('close', `Unsubscribe from ${escape(s.name.slice(0, 200))}`, () => remove(s)))));
  });
  return card({ title: 'Subscriptions' }, h('form.stack.tight', { onsubmit }, name, h('.named', kinds, h('.actions', h('button.button.primary', 'Subscribe'))), problem, refusal), list);
}

function publishCard() {
  const channel = input('', { required: true });
  const message = bytesField('Message');
  const problem = h('p.form-error', { role: 'alert' });
  const result = h('span.muted', { role: 'status' });
  const onsubmit = submitter(problem, async () => {
    fill(result);
    const receivers = await change([['PUBLISH', unescape(channel.value), message.read()]]);
    fill(result, `Published; ${format.plural(receivers, 'receiver')} counted`);
  });
  return card({ title: 'Publish' }, h('form.stack.tight', { onsubmit }, field('To channel', channel), message.el, problem, h('.named', result, h('.actions', h('button.button', 'Publish')))));
}

function messageCard(subscriber, watch) {
  const status = h('span', { role: 'status' });
  const note = h('span.muted');
  const problem = h('div');
  const placeholder = h('.stack');
  const list = h('ol.messages', { tabindex: 0, 'aria-label': 'Messages, newest first' });
  const rows = new Map(); // entry -> its element in list
  let paused = false;
  const pause = button('Pause', () => {
    paused = !paused;
    fill(pause, paused ? 'Resume' : 'Pause');
    render();
  });
  const clear = button('Clear', () => {
    subscriber.clear();
    showEntries();
  });

  // showEntries leaves the existing rows alone, which keeps the focus and the selection.
  function showEntries() {
    const kept = new Set(subscriber.entries);
    for (const [entry, row] of rows) if (!kept.has(entry) && rows.delete(entry)) row.remove();
    for (const entry of kept) if (!rows.has(entry)) list.prepend(rows.set(entry, entryRow(entry)).get(entry));
    list.hidden = rows.size === 0;
    placeholder.hidden = rows.size > 0;
  }

  function render() {
    const { received, subscriptions } = subscriber;
    patch(status, statusBadge(subscriber, paused));
    patch(note, received > 0 && `${format.count(received)} received${received > maxEntries ? `, the latest ${maxEntries} kept` : ''}`);
    patch(problem, subscriber.problem && h('p.caveat', `${format.sentence(subscriber.problem)} The console keeps retrying.`));
    patch(placeholder, subscriptions.length ? empty('broadcast', 'No messages yet') : empty('broadcast', 'Not subscribed', 'Subscribe to a channel, or to the pattern * for all channels.'));
    if (!paused) showEntries();
  }
  watch(render);
  return h('section.card.message-card', h('header.toolbar', h('h2', 'Messages'), status, note, h('.actions', pause, clear)), problem, placeholder, list);
}

function statusBadge({ subscriptions, live, problem }, paused) {
  if (subscriptions.length === 0) return null;
  if (!live) return problem ? badge('Reconnecting', 'bad') : badge('Connecting');
  return paused ? badge('Paused', 'warn') : badge([h('span.dot'), 'Live'], 'ok');
}

/** text shows a reply, and marks it if the server has truncated it. */
const text = ({ bytes, omitted }, limit) => bytesText(omitted ? `${bytes} ` : bytes, Math.min(limit, bytes.length));

function entryRow({ time, notice, pattern, channel, payload }) {
  const clock = h('time.muted', { title: format.instant(time) }, format.instant(time).split(' ')[1]);
  if (notice) return h('li.notice', clock, h('span', notice));
  const inspect = () => form({ title: 'Message' },
    h('p.muted', `${format.instant(time)} · ${format.size(payload.bytes.length + payload.omitted)}`),
    [['Channel', channel], ['Matched pattern', pattern], ['Message', payload]].map(([label, reply]) => reply && h('.field', h('strong', label), h('pre.snippet', text(reply, Infinity)))),
    payload.omitted > 0 && h('p.muted', `The console keeps the first ${format.size(payload.bytes.length)} of a message.`));
  return h('li', clock,
    h('.channel', h('span.clip', text(channel, 200)), pattern && h('small.muted.clip', 'via ', text(pattern, 80))),
    h('.payload', text(payload, previewBytes)),
    iconButton('search', 'Show in full', inspect));
}
