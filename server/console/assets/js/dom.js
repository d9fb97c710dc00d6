// Builds and updates DOM trees. Strings always become text nodes; nothing here parses markup.

/**
 * @typedef {Node | string | false | null | undefined | Children} Child Numbers are left out, so that n && h(...) cannot show a 0.
 * @typedef {{[index: number]: Child, flat: unknown}} Children An array; JSDoc does not allow Child[] in Child.
 * @typedef {Partial<GlobalEventHandlers> & Record<string, unknown>} Attributes
 */

/**
 * ElementOf is the type of element that a selector such as "a.link" creates.
 * @template {string} S
 * @typedef {S extends `${infer Tag}.${string}` ? ElementOf<Tag> : S extends keyof HTMLElementTagNameMap ? HTMLElementTagNameMap[S] : HTMLElement} ElementOf
 */

/** @type {WeakMap<Element, Record<string, unknown>>} */
const listeners = new WeakMap(); // the on* properties of each element

/**
 * h('a.link', {href, onclick}, ...children) creates an HTML element. The attributes are optional.
 * @template {string} S
 * @param {S} selector
 * @param {[first?: Attributes | Child, ...children: Child[]]} rest
 */
export function h(selector, ...rest) {
  return /** @type {ElementOf<S>} */ (build((tag) => document.createElement(tag), selector, rest));
}

/**
 * svg is like h, for SVG elements.
 * @type {(selector: string, first?: Attributes | Child, ...children: Child[]) => SVGElement}
 */
export function svg(selector, ...rest) {
  return build((tag) => document.createElementNS('http://www.w3.org/2000/svg', tag), selector, rest);
}

/** @type {<E extends HTMLElement | SVGElement>(create: (tag: string) => E, selector: string, rest: any[]) => E} */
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
      listeners.set(el, { ...listeners.get(el), [name]: value });
    } else {
      el.setAttribute(name, value === true ? '' : value);
    }
  }
  Object.assign(el, listeners.get(el));
  if (classes.length) el.setAttribute('class', classes.join(' '));
  el.append(...nodes(rest));
  return el;
}

/** @type {(children: unknown[]) => Node[]} */
function nodes(children) {
  return children.flat(Infinity)
    .filter((child) => child != null && child !== false && child !== '')
    .map((child) => (child instanceof Node ? child : document.createTextNode(String(child))));
}

/**
 * fill replaces the children of parent.
 * @type {(parent: Element, ...children: Child[]) => void}
 */
export function fill(parent, ...children) {
  parent.replaceChildren(...nodes(children));
}

/**
 * patch is like fill, but reuses the existing nodes, so that a refresh keeps the focus, the selection
 * and the scroll position. The caller must not keep references to the new nodes.
 * @type {(parent: Element, ...children: Child[]) => void}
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

/** @type {(el: Node, model: Node) => void} */
function update(el, model) {
  if (!(el instanceof HTMLElement || el instanceof SVGElement) || !(model instanceof Element)) { // text
    if (el.nodeValue !== model.nodeValue) el.nodeValue = model.nodeValue;
    return;
  }
  for (const name of el.getAttributeNames()) {
    if (!model.hasAttribute(name)) el.removeAttribute(name);
  }
  for (const { name, value } of model.attributes) {
    if (name === 'style') el.style.cssText = value;
    else if (el.getAttribute(name) !== value) el.setAttribute(name, value);
  }
  const handlers = listeners.get(model) ?? {};
  for (const name of Object.keys(listeners.get(el) ?? {})) Reflect.set(el, name, null);
  listeners.set(Object.assign(el, handlers), handlers);
  patch(el, [...model.childNodes]);
}

/**
 * focusFirst focuses the first element in parent that matches selector, or else fallback.
 * @type {(parent: ParentNode, selector: string, fallback?: HTMLElement, options?: FocusOptions) => void}
 */
export function focusFirst(parent, selector, fallback, options) {
  const first = parent.querySelector(selector);
  (first instanceof HTMLElement ? first : fallback)?.focus(options);
}

/**
 * onResize calls draw whenever the width of el changes, until signal is aborted.
 * @type {(el: Element, signal: AbortSignal, draw: () => void) => void}
 */
export function onResize(el, signal, draw) {
  let width = 0;
  const observer = new ResizeObserver(() => {
    if (el.clientWidth !== width) requestAnimationFrame(draw);
    width = el.clientWidth;
  });
  observer.observe(el);
  signal.addEventListener('abort', () => observer.disconnect());
}
