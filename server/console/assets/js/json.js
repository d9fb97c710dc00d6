// Works on valid JSON as text, because parsing would round large numbers and reorder members.

/**
 * indent formats JSON over several lines.
 * @type {(json: string) => string}
 */
export function indent(json) {
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, 32))}`;
  return json.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if ('{[,'.includes(token)) return token + newline();
    if ('}]'.includes(token)) return newline() + token;
    return token === ':' ? ': ' : token.trim();
  });
}

/**
 * split returns the children of a compact object or array. A name keeps its quotes.
 * @type {(json: string) => {name?: string, json: string}[]}
 */
export function split(json) {
  const children = [];
  let [depth, start] = [0, 1];
  let name;
  for (let i = 1; i < json.length; i++) {
    const c = json[i];
    if (c === '"') {
      for (i++; i < json.length && json[i] !== '"'; i++) if (json[i] === '\\') i++;
    } else if (c === '{' || c === '[') {
      depth++;
    } else if (depth > 0) {
      if (c === '}' || c === ']') depth--;
    } else if (c === ':') {
      [name, start] = [json.slice(start, i), i + 1];
    } else if (i > start && (c === ',' || i === json.length - 1)) {
      children.push({ name, json: json.slice(start, i) });
      start = i + 1;
    }
  }
  return children;
}
