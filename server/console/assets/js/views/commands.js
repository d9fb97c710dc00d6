// The command console. Each request runs on a new connection, so the page keeps the selected database
// and queues a transaction itself.

import { act, isError } from '../api.js';
import { split } from '../bytes.js';
import { input } from '../dialog.js';
import { fill, h } from '../dom.js';
import { toFailure } from '../failure.js';
import * as format from '../format.js';
import { button, page } from '../ui.js';
import { commandHelp } from './help.js';
import { formatReply } from './reply.js';

/**
 * @import { Reply } from '../api.js'
 * @import { Context } from '../shell.js'
 */

const maxEntries = 200;

/** @param {Context} context */
export function commands({ state, identity }) {
  state.db ??= 0;
  state.history ??= []; // not stored, because commands may contain passwords
  state.log ??= h('.log', { role: 'log', tabindex: 0, 'aria-label': 'Commands and replies' });
  const { log, history } = state;
  const prompt = h('span.prompt');
  const line = input('', { 'aria-label': 'Command', placeholder: 'Type a command', autofocus: true, enterkeyhint: 'send', onkeydown, oninput: () => help.show(line.value) });
  const type = (text) => {
    line.value = text;
    line.focus();
    help.show(text);
  };
  const help = commandHelp(state, type);
  const promptText = () => `db${state.db}${state.queue ? ' (TX)' : ''}>`;
  let recalled = history.length;
  let pending = Promise.resolve();

  function onkeydown(event) {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    const completion = event.key === 'Tab' && !event.shiftKey && help.complete(line.value);
    if (step) {
      recalled = Math.max(0, Math.min(history.length, recalled + step));
      type(history[recalled] ?? '');
    } else if (completion) {
      type(completion);
    } else {
      return;
    }
    event.preventDefault();
  }

  async function run(text) {
    const took = h('small.muted', 'running…');
    const entry = h('.entry', h('.entry-line', h('span.prompt', promptText()), h('bdi', text), took));
    log.append(entry);
    if (log.children.length > maxEntries) log.firstChild.remove();
    log.scrollTop = log.scrollHeight;
    try {
      const { reply, note, millis = 0 } = await execute(state, split(text));
      entry.append(h('pre', formatReply(reply)));
      const remark = note ?? (reply.type === '_' && help.blocks(text) && 'Commands do not block here, so this one returned at once.');
      if (remark) entry.append(h('p.muted', remark));
      fill(took, millis > 0 && format.millis(millis));
    } catch (error) {
      const { kind, message } = toFailure(error);
      entry.append(h('p', { class: kind === 'canceled' ? 'muted' : 'reply-error' }, message));
      fill(took);
    }
    fill(prompt, promptText());
    log.scrollTop = log.scrollHeight;
  }

  function onsubmit(event) {
    event.preventDefault();
    const text = line.value.trim();
    if (!text) return;
    if (text !== history.at(-1)) history.push(text);
    history.splice(0, history.length - maxEntries);
    recalled = history.length;
    line.value = '';
    pending = pending.then(() => run(text));
  }

  fill(prompt, promptText());
  requestAnimationFrame(() => { log.scrollTop = log.scrollHeight; });
  const example = (text) => button(text, () => type(text), { kind: 'mono' });
  return page({ title: 'Commands', summary: `Commands run as ${identity.user} on ${identity.node}. A follower forwards writes to the leader.`, actions: button('Clear', () => fill(log)) },
    h('.terminal-layout',
      h('section.card.terminal', { 'aria-label': 'Command console' },
        log,
        h('.welcome', h('p.muted', 'Quote arguments as in redis-cli. Tab completes a command, and the arrow keys recall earlier ones.'),
          h('.actions', ['RAFT.DOCTOR', 'INFO keyspace', 'ACL WHOAMI', 'LATENCY DOCTOR'].map(example))),
        h('form.command-line', { onsubmit }, prompt, line, h('button.button.primary', 'Run'))),
      help.el));
}

/** @type {(state: Context['state'], args: string[]) => Promise<{reply: Reply, note?: string, millis?: number}>} */
async function execute(state, args) {
  const name = args[0].toUpperCase();
  if (name === 'MULTI' && args.length === 1 && !state.queue) {
    const [reply] = await act([args], { db: state.db });
    if (isError(reply)) return { reply };
    state.queue = [args];
    return { reply, note: 'The next commands are queued in this page, and sent together with EXEC.' };
  }
  if (state.queue && name !== 'EXEC') {
    state.queue = name === 'DISCARD' ? null : [...state.queue, args];
    return { reply: { type: '+', bytes: state.queue ? 'QUEUED' : 'OK', items: [], omitted: 0 } };
  }
  const batch = [...state.queue ?? [], args];
  state.queue = null;
  const replies = await act(batch, { db: name === 'SELECT' ? 0 : state.db });
  const reply = replies.find(isError) ?? replies[replies.length - 1];
  const [ran, results] = batch.length > 1 ? [batch.slice(1, -1), reply.items] : [batch, replies];
  results.forEach((result, i) => {
    if (ran[i]?.[0].toUpperCase() === 'SELECT' && !isError(result)) state.db = Number(ran[i][1]);
  });
  const aborted = batch.length > 1 && isError(reply) && reply !== replies.at(-1);
  return { reply, note: aborted ? 'The transaction was discarded.' : undefined, millis: replies.millis };
}
