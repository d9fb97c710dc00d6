// Shows and edits a string, a page at a time.

import { call, change, pipeline, value } from '../api.js';
import { escape, hexDump, isText, toArray, toText } from '../bytes.js';
import { form } from '../dialog.js';
import { fill, h } from '../dom.js';
import * as format from '../format.js';
import { indent } from '../json.js';
import { button, copy, failure, loading, segmented, toast } from '../ui.js';
import { conflict } from './conditional.js';
import { bytesField } from './editor.js';
import { pager } from './pager.js';

const pageBytes = 64 << 10;
const maxEditBytes = 1 << 20;
const downloadBytes = 8 << 20;

export function stringValue({ db, key, onChange }) {
  const toolbar = h('.toolbar');
  const text = h('pre.value', { tabindex: 0, role: 'group', 'aria-label': 'Value' }, loading());
  let mode;

  async function load(offset) {
    const [length, bytes] = (await pipeline([['STRLEN', key], ['GETRANGE', key, offset, offset + pageBytes - 1]], { db })).map(value);
    // End the page before a character that it would split.
    const whole = offset + bytes.length < length ? bytes.replace(/[\xc2-\xf4][\x80-\xbf]{0,2}$/, '') : bytes;
    const page = isText(whole) ? whole : bytes;
    return { offset, length, bytes: page, next: offset + page.length < length ? offset + page.length : null };
  }

  function show({ offset, length, bytes }) {
    const formats = new Map();
    if (isText(bytes) && bytes.length === length && isJSON(toText(bytes))) formats.set('JSON', () => indent(toText(bytes)));
    if (isText(bytes)) formats.set('Text', () => toText(bytes));
    formats.set('Hex', () => hexDump(bytes, offset, matchMedia('(width < 760px)').matches ? 8 : 16)).set('Escaped', () => escape(bytes));
    const choose = (name) => {
      mode = name;
      text.classList.toggle('nowrap', mode === 'Hex');
      fill(text, formats.get(mode)());
    };
    choose(formats.has(mode) ? mode : [...formats.keys()][0]);
    const editable = length <= maxEditBytes;
    fill(toolbar, segmented('Format', [...formats.keys()].map((name) => [name, name]), mode, choose), h('.actions',
      button('Copy', () => copy(text.textContent), { icon: 'copy', kind: 'quiet' }),
      button('Download', download, { icon: 'download', kind: 'quiet' }),
      button('Edit', edit, { icon: 'edit', disabled: !editable, title: editable ? null : `Values over ${format.size(maxEditBytes)} cannot be edited here` })));
  }

  async function edit() {
    const old = await call(['GET', key], { db });
    if (old === null) throw new Error('The key no longer exists.');
    const editor = bytesField('Value', old);
    const submit = async () => {
      if (await change([['SET', key, editor.read(), 'IFEQ', old, 'KEEPTTL']], { db }) === null) throw new Error(conflict('value'));
    };
    if (!await form({ title: 'Edit value', action: 'Save', submit }, editor.el)) return;
    toast('Value saved');
    await Promise.all([pages.reload(), onChange()]);
    text.focus();
  }

  async function download() {
    const chunks = [];
    do {
      const offset = chunks.length * downloadBytes;
      chunks.push(toArray(await call(['GETRANGE', key, offset, offset + downloadBytes - 1], { db })));
    } while (chunks[chunks.length - 1].length === downloadBytes);
    const href = URL.createObjectURL(new Blob(chunks, { type: 'application/octet-stream' }));
    h('a', { href, download: `${key.slice(0, 100).replace(/[^\w-]/g, '_')}.bin` }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
  }

  const pages = pager({
    start: 0,
    load,
    show,
    fail: (error) => fill(text, failure(error)),
    describe: ({ offset, length, bytes }) => (bytes.length === length ? format.size(length)
      : `Bytes ${format.count(offset)}–${format.count(offset + bytes.length - 1)} of ${format.count(length)}`),
  });
  return [toolbar, text, pages.el];
}

function isJSON(text) {
  try {
    return JSON.parse(text) instanceof Object;
  } catch {
    return false;
  }
}
