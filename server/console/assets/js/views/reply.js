// Formats a RESP3 reply like redis-cli.

import { escape, toText } from '../bytes.js';
import { h } from '../dom.js';
import * as format from '../format.js';

const maxLines = 2000;
const maxBytes = 256 << 10;

export function formatReply(reply) {
  return render(reply, '', { lines: maxLines, bytes: maxBytes });
}

const note = (text) => h('span.muted', text);

function render(reply, indent, budget) {
  budget.lines--;
  if ('*~%>'.includes(reply.type)) return renderItems(reply, indent, budget);
  const bytes = reply.bytes.slice(0, Math.max(budget.bytes, 256));
  budget.bytes -= bytes.length;
  const omitted = reply.bytes.length - bytes.length + reply.omitted;
  const rest = omitted > 0 && note(` … ${format.plural(omitted, 'more byte')} not shown`);
  switch (reply.type) {
    case '_': return note('(nil)');
    case ':': return [note('(integer) '), bytes];
    case ',': return [note('(double) '), bytes];
    case '(': return [note('(big number) '), bytes, rest];
    case '#': return note(bytes === '1' ? '(true)' : '(false)');
    case '-': case '!': return [h('span.reply-error', `(error) ${toText(bytes)}`), rest];
    case '=': return [bytes.trimEnd().split(/\r?\n/).map(escape).join(`\n${indent}`), rest];
    case '+': return [escape(bytes), rest];
    default: return [`"${escape(bytes).replaceAll('"', '\\"')}"`, rest];
  }
}

function renderItems({ type, items, omitted }, indent, budget) {
  const stride = type === '%' ? 2 : 1;
  const total = (items.length + omitted) / stride;
  if (total === 0) return note(type === '%' ? '(empty map)' : '(empty list)');
  const digits = String(Math.min(total, maxLines)).length;
  const inner = indent + ' '.repeat(digits + 2);
  const out = [];
  let shown = 0;
  for (; shown * stride < items.length && budget.lines > 0; shown++) {
    const [first, second] = items.slice(shown * stride, (shown + 1) * stride);
    out.push(shown > 0 && `\n${indent}`, note(`${String(shown + 1).padStart(digits)}${second ? '#' : ')'} `), render(first, inner, budget));
    if (second) out.push(note(' => '), second.items.length > 0 && `\n${inner}`, render(second, inner, budget));
  }
  return [out, shown < total && note(`\n${indent}… ${format.count(total - shown)} more not shown`)];
}
