// Builds and updates DOM trees. Strings always become text nodes; nothing here parses markup.

const listeners = new WeakMap(); // element -> names of its on* properties

/** h('a.link', {href, onclick}, ...children) creates an HTML element. The attributes are optional. */
export function h(selector, ...rest) {
  return build((tag) => document.createElement(tag), selector, rest);
}

/** svg is like h, for SVG elements. */
export function svg(selector, ...rest) {
  return build((tag) => document.createElementNS('http://www.w3.org/2000/svg', tag), selector, rest);
}

function build(create, selector, rest) {
  const [tag, ...classes] = selector.split('.');
  const el = create(tag || 'div');
  const attributes = rest[0]?.constructor === Object ? rest.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (value == null || value === false) continue;
    if (name === 'class') {
      classes.push(value);
    } else if (name === 'style') { // through the CSSOM, which the content security policy allows
      for (const [property, v] of Object.entries(value)) el.style.setProperty(property, v);
    } else if (name.startsWith('on')) {
      el[name] = value;
      listeners.set(el, [...listeners.get(el) ?? [], name]);
    } else {
      el.setAttribute(name, value === true ? '' : value);
    }
  }
  if (classes.length) el.setAttribute('class', classes.join(' '));
  el.append(...nodes(rest));
  return el;
}

function nodes(children) {
  return children.flat(Infinity)
    .filter((child) => child != null && child !== false && child !== '')
    .map((child) => (child instanceof Node ? child : document.createTextNode(child)));
}

/** fill replaces the children of parent. */
export function fill(parent, ...children) {
  parent.replaceChildren(...nodes(children));
}

/**
 * patch is like fill, but reuses the existing nodes, so that a refresh keeps the focus, the selection
 * and the scroll position. The caller must not keep references to the new nodes.
 */
export function patch(parent, ...children) {
  const old = [...parent.childNodes];
  const fresh = nodes(children);
  fresh.forEach((node, i) => {
    if (!old[i]) parent.append(node);
    else if (old[i].nodeName !== node.nodeName) old[i].replaceWith(node);
    else update(old[i], node);
  });
  for (const node of old.slice(fresh.length)) node.remove();
}

function update(el, model) {
  if (el.nodeType === Node.TEXT_NODE) {
    if (el.data !== model.data) el.data = model.data;
    return;
  }
  for (const name of el.getAttributeNames()) {
    if (!model.hasAttribute(name)) el.removeAttribute(name);
  }
  for (const { name, value } of model.attributes) {
    if (name === 'style') el.style.cssText = value;
    else if (el.getAttribute(name) !== value) el.setAttribute(name, value);
  }
  for (const name of [...listeners.get(el) ?? [], ...listeners.get(model) ?? []]) el[name] = model[name];
  listeners.set(el, listeners.get(model));
  patch(el, [...model.childNodes]);
}

/** onResize calls draw whenever the width of el changes, until signal is aborted. */
export function onResize(el, signal, draw) {
  let width = 0;
  const observer = new ResizeObserver(() => {
    if (el.clientWidth !== width) requestAnimationFrame(draw);
    width = el.clientWidth;
  });
  observer.observe(el);
  signal.addEventListener('abort', () => observer.disconnect());
}
