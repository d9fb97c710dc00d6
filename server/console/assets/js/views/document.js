// Shows a JSON document as a tree, and edits one value at a time.

import { call } from '../api.js';
import { fromText, toText } from '../bytes.js';
import { field, form, input } from '../dialog.js';
import { fill, h, patch } from '../dom.js';
import * as format from '../format.js';
import { icon } from '../icons.js';
import { indent, split } from '../json.js';
import { button, bytesText, copy, failure, iconButton, loading, toast } from '../ui.js';
import { changeIf, conflict } from './conditional.js';
import { pageSize } from './pager.js';

export const documentType = 'ReJSON-RL';
const maxEditBytes = 1 << 20;

// A node is {path, json, label, anchor}. anchor is the outermost array element that contains the node.
// An edit requires it to be unchanged, because an index names another element after an insertion.
function childrenOf(node) {
  node.children ??= split(node.json).map(({ name, json }, i) => {
    const label = name === undefined ? i : decode(name);
    const child = { path: pathOf(node, label), json, label };
    child.anchor = node.anchor ?? (name === undefined ? child : undefined);
    return child;
  });
  return node.children;
}

// A path has no escapes other than those of a backslash and a quote.
const pathOf = (parent, label) => `${parent.path}[${typeof label === 'number' ? label : `"${label.replace(/["\\]/g, '\\$&')}"`}]`;
const decode = (string) => fromText(JSON.parse(toText(string)));
const isObject = ({ json }) => json[0] === '{';
const isContainer = ({ json }) => '{['.includes(json[0]);

/** jsonField returns {el, read} for editing JSON text. The server validates it. */
export function jsonField(json) {
  const control = input(indent(toText(json)), { rows: 8 }, 'textarea');
  return { el: field('JSON', control, 'A string needs double quotes.'), read: () => fromText(control.value) };
}

export function documentValue({ db, key, onChange }) {
  const toolbar = h('.toolbar');
  const tree = h('.tree', { tabindex: 0, role: 'group', 'aria-label': 'Document' }, loading());
  const shown = new Map([['$', pageSize]]); // the number of visible children, by path
  let root;

  async function load() {
    try {
      const json = await call(['JSON.GET', key], { db });
      if (json === null) throw new Error('The key no longer exists.');
      root = { path: '$', json, label: '$' };
      fill(toolbar, h('span.muted', `${format.size(json.length)} of JSON`),
        h('.actions', button('Copy', () => copy(indent(toText(json))), { icon: 'copy', kind: 'quiet' })));
      draw();
    } catch (error) {
      fill(tree, failure(error));
    }
  }

  const draw = () => patch(tree, h('ul', item(root)));

  function show(node, count) {
    shown.set(node.path, count);
    draw();
  }

  function item(node) {
    const count = isContainer(node) ? shown.get(node.path) ?? 0 : 0;
    const children = count > 0 ? childrenOf(node) : [];
    return h('li', row(node, count > 0), children.length > 0 && h('ul', children.slice(0, count).map(item),
      children.length > count && h('li', button(`Show more (${format.count(children.length - count)} left)`, () => show(node, count + pageSize), { kind: 'quiet' }))));
  }

  function row(node, open) {
    const name = typeof node.label === 'number' ? h('span.muted', String(node.label)) : bytesText(node.label, 200);
    const where = toText(node.path.slice(0, 200));
    const tooLarge = node.json.length > maxEditBytes;
    return h('.node',
      isContainer(node)
        ? h('button.label', { type: 'button', 'aria-expanded': String(open), onclick: () => show(node, open ? 0 : pageSize) }, icon('right'), name)
        : h('span.label', name),
      summary(node),
      h('.actions',
        isContainer(node) && iconButton('plus', `Add to ${where}`, () => add(node)),
        iconButton('edit', tooLarge ? `Values over ${format.size(maxEditBytes)} cannot be edited here` : `Edit ${where}`, () => edit(node), { disabled: tooLarge }),
        node !== root && iconButton('trash', `Delete ${where}`, () => remove(node))));
  }

  /** save shows a form, and then runs the command that write returns unless node has changed. */
  async function save(node, options, write, ...content) {
    const { path, json } = node.anchor ?? node;
    const submit = () => changeIf({ db, key }, [[['JSON.GET', key, path], `[${json}]`, conflict('value')]], [write()]);
    if (!await form({ action: 'Save', ...options, submit }, h('pre.snippet', bytesText(node.path)), content)) return;
    toast('Document saved');
    await Promise.all([load(), onChange()]);
    tree.focus();
  }

  function edit(node) {
    const editor = jsonField(node.json);
    return save(node, { title: 'Edit value' }, () => ['JSON.SET', key, node.path, editor.read()], editor.el);
  }

  function add(node) {
    const [name, editor] = [input(), jsonField('')];
    if (!shown.get(node.path)) show(node, pageSize);
    if (!isObject(node)) return save(node, { title: 'Append element' }, () => ['JSON.ARRAPPEND', key, node.path, editor.read()], editor.el);
    const write = () => {
      if (childrenOf(node).some((child) => child.label === fromText(name.value))) throw new Error('A member with this name exists.');
      return ['JSON.SET', key, pathOf(node, fromText(name.value)), editor.read()];
    };
    return save(node, { title: 'Add member' }, write, field('Name', name), editor.el);
  }

  const remove = (node) => save(node, { title: 'Delete this value?', action: 'Delete', danger: true }, () => ['JSON.DEL', key, node.path]);

  load();
  return [toolbar, tree];
}

function summary(node) {
  if (isContainer(node)) {
    const count = childrenOf(node).length;
    return h('span.muted', isObject(node) ? `{${format.plural(count, 'member')}}` : `[${format.plural(count, 'element')}]`);
  }
  if (node.json[0] !== '"') return h('span.literal', node.json);
  return h('span.string', '"', node.json !== '""' && bytesText(decode(node.json)), '"');
}
