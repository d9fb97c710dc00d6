import { escape, fromText, isText, toText, unescape } from '../bytes.js';
import { input } from '../dialog.js';
import { h } from '../dom.js';

/**
 * bytesField returns {el, read} for editing bytes, as plain text or with escapes. Bytes that a text
 * control would alter can be edited only with escapes.
 */
export function bytesField(label, bytes = '', { short = false } = {}) {
  const plain = (b) => isText(b) && !(short && b.includes('\n'));
  const control = input(plain(bytes) ? toText(bytes) : escape(bytes), { 'aria-label': label, rows: short ? null : 8 }, short ? 'input' : 'textarea');
  const decode = (escaped) => (escaped ? unescape : fromText)(control.value);
  const onchange = () => {
    const current = decode(!toggle.checked);
    toggle.checked ||= !plain(current);
    control.value = toggle.checked ? escape(current) : toText(current);
  };
  const toggle = h('input', { type: 'checkbox', checked: !plain(bytes), onchange });
  return {
    el: h('.field.bytes-field', h('label', h('span', label), control), h('label.check', toggle, 'Escapes (\\xNN)')),
    read: () => decode(toggle.checked),
  };
}
