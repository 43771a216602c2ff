// Elements, and figures as people read them.

// Describes an element. Texts stay texts: nothing here reads markup. `onclick` takes a function.
const el = (tag, {onclick = null, ...attributes}, ...children) => ({
  tag, attributes, onclick,
  children: children.flat(3).filter((one) => known(one) && one !== '' && one !== false),
});

// Makes the children of `parent` so. What is there already is changed, not made anew: focus,
// selection and scrolling stay.
function show(parent, children) {
  let at = parent.firstChild;
  for (const child of children) {
    const isText = typeof child !== 'object';
    const fits = at && (isText ? at.nodeType === Node.TEXT_NODE : at.localName === child.tag);
    if (!fits) {
      const svg = parent.namespaceURI.endsWith('svg') || child.tag === 'svg';
      const made = isText ? document.createTextNode('')
        : document.createElementNS(`http://www.w3.org/${svg ? '2000/svg' : '1999/xhtml'}`, child.tag);
      if (at) at.replaceWith(made); else parent.append(made);
      at = made;
    }
    if (isText) {
      if (at.data !== String(child)) at.data = child;
    } else {
      for (const {name} of [...at.attributes]) {
        if (!(name in child.attributes)) at.removeAttribute(name);
      }
      for (const [name, value] of Object.entries(child.attributes)) {
        if (at.getAttribute(name) !== String(value)) at.setAttribute(name, value);
      }
      at.onclick = child.onclick;
      show(at, child.children);
    }
    at = at.nextSibling;
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

const byId = (id) => document.getElementById(id);
function fill(id, ...children) {
  const whole = el('', {}, children).children;
  byId(id).hidden = whole.length === 0;
  show(byId(id), whole);
}

const known = (value) => value !== null && value !== undefined;
const count = (value) => known(value) ? value.toLocaleString('en') : '';
const plural = (n, one, many) => `${count(n)} ${n === 1 ? one : many}`;
const digits = (value) => value < 10 ? String(Number(value.toFixed(1))) : value.toFixed(0);
const rate = (value) => value < 10 ? digits(value) : count(Math.round(value));
const brief = (value) => value.toLocaleString('en', {notation: 'compact'});
function bytes(value) {
  if (!known(value)) return '';
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let unit = 0;
  for (; value >= 1000 && unit < units.length - 1; ++unit) value /= 1024;
  return `${digits(value)} ${units[unit]}`;
}
function micros(value) {
  if (!value) return '';
  if (value < 1000) return `${value} µs`;
  return value < 1e6 ? `${digits(value / 1e3)} ms` : `${digits(value / 1e6)} s`;
}
function seconds(value) {
  if (value < 120) return `${Math.round(value)} s`;
  if (value < 7200) return `${Math.round(value / 60)} min`;
  return value < 172800 ? `${Math.round(value / 3600)} h` : `${count(Math.round(value / 86400))} days`;
}
const clock = (ms) => new Date(ms).toLocaleTimeString('en-GB');
const sum = (all, what) => all.reduce((total, one) => total + (what(one) || 0), 0);
const tile = (name, value, attributes = {}) =>
  el('div', attributes, el('dt', {}, name), el('dd', {}, value || 'unknown'));
