// Builds the elements of the page.
//
// Invariant: a string becomes a text node, and never markup.

/** @typedef {Node | string | false | null | undefined} Child */

/** @param {string} tag @param {string} classes @param {Child[]} children an empty child is left out */
export function element(tag, classes, ...children) {
  const made = document.createElement(tag);
  if (classes) made.className = classes;
  for (const child of children) if (child) made.append(child);
  return made;
}

/** A text behind a coloured dot. @param {string} tone @param {string} text */
export const dot = (tone, text) => element("span", `dot ${tone}`, text);

/** @param {string} text */
export const muted = (text) => element("span", "muted", text);

/** A text that one click selects. @param {string} text */
export const code = (text) => element("code", "", text);

/** An element of an SVG. @param {string} tag @param {Record<string, string>} attributes */
export function shape(tag, attributes) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  return made;
}

/** @param {string} title @param {Child[]} summary stands beside the title @param {Child[]} content */
export function card(title, summary, ...content) {
  const made = element("section", "", element("div", "heading", element("h2", "", title), ...summary), ...content);
  made.ariaLabel = title;
  return made;
}

/** @param {[string, Child][]} pairs names and values */
export const facts = (pairs, classes = "") =>
  element("dl", classes, ...pairs.flatMap(([name, value]) => [element("dt", "", name), element("dd", "", value)]));

/** @param {string[]} titles @param {Child[][]} rows */
export function table(titles, rows) {
  /** @param {string} tag @param {Child[]} cells */
  const row = (tag, cells) => element("tr", "", ...cells.map((cell) => element(tag, "", cell)));
  return element("table", "", row("th", titles), ...rows.map((cells) => row("td", cells)));
}

/** @param {[string, number][]} parts the tone of each part, and its share from 0 to 1 */
export function bar(parts) {
  const filled = parts.map(([tone, share]) => {
    const part = element("div", tone);
    part.style.width = `${(100 * share).toFixed(1)}%`;
    return part;
  });
  return element("div", "bar", ...filled);
}

/**
 * Replaces the children of an element.
 * @param {string} id
 * @param {(Element | undefined)[]} children
 */
export function show(id, children) {
  const parent = /** @type {HTMLElement} */ (document.getElementById(id));
  const wanted = children.filter((child) => child !== undefined);
  update(parent, wanted);
}

/**
 * Replaces only the nodes that differ, so that a text stays selected and a list stays scrolled.
 * @param {Element} parent
 * @param {Node[]} wanted
 */
function update(parent, wanted) {
  if (wanted.length !== parent.childNodes.length) return parent.replaceChildren(...wanted);
  wanted.forEach((next, index) => {
    const shown = parent.childNodes[index];
    if (shown.isEqualNode(next)) return;
    if (shown instanceof Element && next instanceof Element && startTag(shown) === startTag(next))
      update(shown, [...next.childNodes]);
    else shown.replaceWith(next);
  });
}

/** The name and the attributes of an element. @param {Element} it */
const startTag = (it) => JSON.stringify([it.tagName, ...[...it.attributes].map(({ name, value }) => [name, value])]);
