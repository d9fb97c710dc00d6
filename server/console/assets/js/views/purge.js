// The dialog that deletes the keys with a prefix: it counts them, asks for the count, and shows the progress.

import { escape, unescape } from '../bytes.js';
import { field, input, modal } from '../dialog.js';
import { fill, h, patch } from '../dom.js';
import * as format from '../format.js';
import { Count, Purge } from '../purge.js';
import { bytesText, meter, toast } from '../ui.js';
import { groupScope } from './groups.js';

/** @import { Context } from '../shell.js' */

/**
 * deleteByPrefix resolves, once the dialog is closed and the view is still open, to whether it tried to delete any key.
 * @param {Context} context
 */
export async function deleteByPrefix(context, db, initial) {
  const lifetime = new AbortController();
  const prefix = input(escape(initial), { oninput: () => start(null) });
  const typed = input('', { inputmode: 'numeric' });
  const confirmation = h('div');
  const report = h('.purge.stack.tight');
  const problem = h('p.form-error', { role: 'alert' });
  const close = h('button.button', { type: 'button', onclick: () => dialog.close() });
  const stop = h('button.button', { type: 'button', onclick: () => scan?.pause() }, 'Stop');
  const next = h('button');
  let scan = /** @type {Count | Purge | null} */ (null); // a Count, and then a Purge
  const counted = () => (scan instanceof Count ? scan.keys : 0);
  let stage;
  let changed = false;

  function start(job) {
    scan?.removeEventListener('change', render);
    scan?.pause();
    scan = job;
    scan?.addEventListener('change', render);
    if (scan) scan.run(Infinity);
    else render();
  }

  // A stage has the label and the action of the submit button, and the control that gets the focus.
  const stages = {
    editing: { label: () => 'Count keys', focus: prefix, submit: count },
    running: { focus: stop },
    paused: { label: () => 'Continue', focus: close, submit: () => scan?.run(Infinity) },
    counted: { label: () => `Delete ${format.plural(counted(), 'key')}`, focus: typed, submit: purge },
    ended: { label: () => 'Count again', focus: close, submit: count },
  };

  function count() {
    if (prefix.value === '') fill(problem, 'Enter a prefix. To delete every key, run FLUSHDB in Commands.');
    else start(new Count(db, unescape(prefix.value)));
  }

  function purge() {
    if (!(scan instanceof Count)) return;
    if (typed.value.replace(/[\s,]/g, '') !== String(scan.keys)) {
      fill(problem, `Type ${scan.keys} to confirm.`);
      return;
    }
    changed = true;
    start(new Purge(scan));
  }

  function render() {
    const previous = stage;
    stage = stages[stageOf(scan)];
    const deleting = scan instanceof Purge;
    patch(report, scan && (deleting ? describePurge(scan) : describeCount(scan)));
    patch(problem, scan?.error?.kind !== 'canceled' && scan?.error?.message);
    patch(close, changed ? 'Close' : 'Cancel');
    patch(next, stage.label?.());
    next.className = `button ${stage === stages.counted || deleting && stage === stages.paused ? 'danger' : 'primary'}`;
    next.hidden = !stage.label;
    stop.hidden = stage !== stages.running;
    prefix.readOnly = deleting && stage === stages.running;
    if (stage === previous) return;
    typed.value = '';
    confirmation.hidden = stage !== stages.counted;
    fill(confirmation, stage === stages.counted && field(`Type ${counted()} to confirm`, typed, 'This cannot be undone.'));
    (deleting || stage !== stages.ended ? stage.focus : prefix).focus();
  }

  const onsubmit = (event) => {
    event.preventDefault();
    stage.submit?.();
  };
  const { dialog, closed } = modal(`Delete by prefix in database ${db}`, onsubmit,
    groupScope({ ...context, signal: lifetime.signal }, 'keys'),
    field('Prefix', prefix, 'Literal text: * and ? are not wildcards. Write other bytes as \\xNN, and a backslash as \\\\.'),
    report, confirmation, problem, h('.actions', close, stop, next));
  context.signal.addEventListener('abort', () => {
    scan?.pause(); // at once, because the close event comes later
    dialog.close();
  }, { signal: lifetime.signal });
  render();
  await closed;
  lifetime.abort();
  const interrupted = scan instanceof Purge && stage === stages.running && scan;
  scan?.pause();
  await scan?.idle();
  if (interrupted) toast(`Stopped after deleting ${format.plural(interrupted.gone, 'key')}`);
  return changed && !context.signal.aborted;
}

function stageOf(scan) {
  if (!scan) return 'editing';
  if (scan.finished || scan.ended) return scan instanceof Count && scan.keys > 0 ? 'counted' : 'ended';
  return scan.running ? 'running' : 'paused';
}

/** status announces the outcome, but not each step. */
const status = (scan, ...content) => h('p', { role: 'status', 'aria-busy': String(scan.running) }, content);

function describeCount(count) {
  const { keys, tooLong, samples, prefix } = count;
  if (!count.finished) {
    return [status(count, count.running ? 'Counting: ' : 'The count is incomplete: ', h('strong', format.plural(keys, 'key')), ' so far.'),
      count.total > 0 && meter(Math.min(0.99, count.examined / count.total), 'accent')];
  }
  return [
    status(count, h('strong', keys ? format.plural(keys, 'key') : 'No key'), keys > 1 ? ' start with “' : ' starts with “', bytesText(prefix, 200), '”.'),
    keys > 0 && h('ul.purge-samples.snippet', samples.map((key) => h('li.clip', bytesText(key, 200))),
      keys > samples.length && h('li.muted', `and ${format.count(keys - samples.length)} more`)),
    tooLong > 0 && h('p.muted', `${format.plural(tooLong, 'other key')} will stay, because the names are too long for the console.`)];
}

function describePurge(purge) {
  const { gone, limit, refused, refusal, ended, unanswered, running, finished } = purge;
  const lead = running ? 'Deleting: ' : finished ? 'Done: ' : 'Stopped: ';
  return [
    status(purge, lead, h('strong', `${format.count(gone)} of ${format.plural(limit, 'key')}`), ' deleted.'),
    meter(gone / limit, finished && refused.size === 0 ? 'ok' : 'bad'),
    !running && !finished && unanswered.size > 0 && h('p', `${format.plural(unanswered.size, 'more key')} may have been deleted.`),
    ended === 'surplus' && h('p', 'More keys have this prefix than you confirmed. Count again to delete the rest.'),
    refused.size > 0 && h('p.reply-error', `The server refused to delete ${format.plural(refused.size, 'key')}: ${refusal}`),
    ended === 'refusals' && h('p', 'The console stops after repeated refusals. Enter a prefix whose keys you may delete.')];
}
