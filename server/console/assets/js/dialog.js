// Modal forms and confirmations.

import { quote } from './bytes.js';
import { fill, focusFirst, h } from './dom.js';
import { toFailure } from './failure.js';

/**
 * @import { Command } from './api.js'
 * @import { Attributes, Child } from './dom.js'
 * @typedef {{command: number, name: string, effect: string, severe?: boolean}} Warning
 */

/**
 * form shows a modal form and resolves to whether it was submitted. If submit throws, the form stays
 * open and shows the error. Without an action, it can only be closed.
 * @type {(options: {title: string, action?: string, danger?: boolean, submit?: () => unknown}, ...content: Child[]) => Promise<boolean>}
 */
export function form({ title, action, danger, submit }, ...content) {
  const problem = h('p.form-error', { role: 'alert' });
  const ok = h('button.button', { class: danger ? 'danger' : 'primary' }, action);
  const cancel = h('button.button', { type: 'button', onclick: () => dialog.close() }, action ? 'Cancel' : 'Close');
  /** @param {SubmitEvent} event */
  const onsubmit = async (event) => {
    event.preventDefault();
    ok.disabled = true;
    try {
      await submit?.();
      dialog.close('submitted');
    } catch (error) {
      const { kind, message } = toFailure(error);
      fill(problem, kind !== 'canceled' && message);
    }
    ok.disabled = false;
  };
  const { dialog, closed } = modal(title, onsubmit, content, problem, h('.actions', cancel, action && ok));
  focusFirst(dialog, 'input, textarea', cancel); // a repeated Enter must not confirm
  return closed.then(() => dialog.returnValue === 'submitted');
}

/**
 * modal shows a form without buttons of its own.
 * @type {(title: string, onsubmit: (event: SubmitEvent) => void, ...content: Child[]) => {dialog: HTMLDialogElement, closed: Promise<void>}}
 */
export function modal(title, onsubmit, ...content) {
  const dialog = h('dialog', { 'aria-label': title }, h('form', { onsubmit }, h('h2', title), content));
  document.body.append(dialog);
  dialog.showModal();
  return { dialog, closed: new Promise((resolve) => { dialog.onclose = resolve; }).then(() => dialog.remove()) };
}

/** @type {(label: string, control: Child, hint?: string) => HTMLElement} */
export const field = (label, control, hint) => h('.field', h('label', h('span', label), control), hint && h('small.muted', hint));

/**
 * input returns a control for names and values, which the browser must not correct or remember.
 * @type {(value?: string, attributes?: Attributes, tag?: 'input' | 'textarea') => HTMLInputElement | HTMLTextAreaElement}
 */
export function input(value = '', attributes = {}, tag = 'input') {
  const el = h(`${tag}.input.mono`, { autocomplete: 'off', autocapitalize: 'off', autocorrect: 'off', spellcheck: 'false', ...attributes });
  el.value = value;
  return el;
}

/**
 * confirmCommands asks whether to run the commands that the server warned about.
 * @type {(commands: Command[], warnings: Warning[], db: number) => Promise<boolean>}
 */
export function confirmCommands(commands, warnings, db) {
  const severe = warnings.find((w) => w.severe);
  /** @param {Command} args */
  const line = (args) => args.slice(0, 12).map(String).map((arg) => quote(arg.slice(0, 120)) + (arg.length > 120 ? '…' : '')).join(' ') + (args.length > 12 ? ' …' : '');
  const typed = input();
  const submit = () => {
    if (severe && typed.value.trim().toUpperCase() !== severe.name) throw new Error(`Type ${severe.name} to confirm.`);
  };
  return form({ title: `Run ${(severe ?? warnings[0]).name}?`, action: 'Run', danger: true, submit },
    warnings.map((w) => h('.field', h('p', `${w.name} ${w.effect}.`), h('pre.snippet', h('span.muted', `db${db}> `), line(commands[w.command])))),
    severe && field(`Type ${severe.name} to confirm`, typed));
}
