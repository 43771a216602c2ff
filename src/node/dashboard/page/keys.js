// Finds keys and shows one. Each request is a small step, so other clients never wait for long.

const PAGE_KEYS = 100;
const MAX_SCAN_COUNT = 2000;
const PAGE_ELEMENTS = 100;
const PAGE_BYTES = 16384;    // of a string, and the most that is shown of one element
const WHOLE_DOCUMENT_BYTES = 262144;  // a larger one is shown level by level
const LISTED_STRING_BYTES = 2048;     // a longer string in such a list is only described

let search = null;  // the one whose keys are listed
let opened = null;  // the key that is shown
let whyDenied = null;

function clearKeys() {
  if (search) search.runs = false;
  search = opened = whyDenied = null;
  showSearch();
  showKey();
}

// --- finding ---

function patternOf(match, query) {
  if (match === 'pattern') return query.length > 0 ? query : '*';
  return fromLatin1(`${latin1(query).replace(/[\\*?[\]]/g, '\\$&')}*`);
}

function find() {
  if (search) search.runs = false;
  const match = byId('match').value, text = byId('query').value;
  const query = /^".*"$/.test(text) ? unquoted(text) : toBytes(text);
  search = {keys: new Map(), pending: [], cursor: '0', count: PAGE_KEYS, scanned: 0, ended: match === 'exact',
    pattern: patternOf(match, query), exact: match !== 'pattern' && query};
  findMore(search);
}

// Lists those of the names that still exist.
async function addKeys(it, names) {
  const types = await run(...names.map((name) => ['TYPE', name]));
  names.forEach((name, i) => {
    if (types[i] !== 'none') it.keys.set(latin1(name), {name, type: types[i] instanceof Error ? '' : types[i]});
  });
}

async function scanOnce(it) {
  const reply = await call('SCAN', it.cursor, 'MATCH', it.pattern, 'COUNT', it.count);
  if (reply.cut && it.count > 1) {
    it.count = Math.ceil(it.count / 8);
    return;
  }
  it.cursor = toText(reply[0]);
  it.ended = it.cursor === '0';
  it.scanned += it.count;
  it.pending.push(...reply[1].filter((name) => !name.cut));
  if (reply[1].length < PAGE_KEYS / 2) it.count = Math.min(2 * it.count, MAX_SCAN_COUNT);
}

async function findMore(it) {
  const wanted = it.keys.size + PAGE_KEYS;
  it.runs = it.busy = true;
  it.error = null;
  try {
    // The key of that very name comes first, because it needs no scan.
    if (it.exact && (it.ended || it.exact.length > 0)) {
      await addKeys(it, [it.exact]);
      if (it.keys.size > 0 && it.runs) openKey(it.exact);
    }
    it.exact = null;
    if (!it.ended) it.total ??= await call('DBSIZE').then(Number, () => 0);
    while (it.runs && it.keys.size < wanted && (!it.ended || it.pending.length > 0)) {
      showSearch();
      if (it.pending.length > 0) await addKeys(it, it.pending.splice(0, wanted - it.keys.size));
      else await scanOnce(it);
    }
  } catch (error) {
    it.error = error.message;
  }
  it.runs = it.busy = false;
  showSearch();
}

function nameOf(name) {
  const text = plain(name);
  return text && !/^["\s]|[\t\n\r]|\s$/.test(text) ? text : quoted(name);
}

function showSearch() {
  const it = search;
  if (!it) return ['progress', 'found'].forEach((id) => fill(id));
  const complete = it.ended && it.pending.length === 0;
  const share = Math.min(0.99, it.scanned / it.total);
  const how = complete ? '' : it.total ? `, about ${Math.floor(100 * share)} % of ${count(it.total)} searched` : ' so far';
  fill('progress',
    it.error ? el('span', {class: 'bad'}, it.error)
      : el('span', {}, complete && it.keys.size === 0 ? 'No key matches' : plural(it.keys.size, 'key', 'keys'), how),
    it.busy && it.total > 0 && el('progress', {value: share, 'aria-hidden': true}),
    !complete && (it.busy ? el('button', {onclick: () => { it.runs = false; }}, 'Stop')
      : el('button', {onclick: () => findMore(it)}, 'More')));
  fill('found', [...it.keys].map(([id, {name, type}]) => el('li', {},
    el('button', {'aria-current': id === opened?.id, onclick: () => openKey(name, true)},
      el('code', {}, nameOf(name.subarray(0, 500))), el('span', {class: 'dim'}, type)))));
}

// --- one key ---

const pairs = (all) => all.flatMap((one, i) => i % 2 === 0 ? [[one, all[i + 1] ?? toBytes('…')]] : []);
const fieldsOf = (all) => Object.fromEntries(pairs(all).map(([name, value]) => [toText(name), value]));

// A scan cannot go on in the middle of a step, so a step that is too large is tried smaller.
async function scanPage(command, key, cursor, n, toRows) {
  const reply = await call(command, key.name, cursor ?? 0, 'COUNT', n);
  if (reply.cut && n > 1) return scanPage(command, key, cursor, Math.ceil(n / 8), toRows);
  const next = toText(reply[0]) === '0' ? null : toText(reply[0]);
  if (reply[1].length === 0 && next) return scanPage(command, key, next, n, toRows);
  return {rows: toRows(reply[1]), next, skips: reply.cut};
}

function rankedPage(key, first, rows) {
  return {rows, next: rows.length > 0 && first + rows.length < key.length ? first + rows.length : null};
}

// A page ends between two characters, so that text stays readable.
async function stringPage(key, first = 0) {
  let data = await call('GETRANGE', key.name, first, first + PAGE_BYTES + 3);
  let end = Math.min(data.length, PAGE_BYTES);
  while (end < data.length && (data[end] & 0xc0) === 0x80) ++end;
  data = data.subarray(0, end);
  return {data, first, next: end > 0 && first + end < key.length ? first + end : null};
}

// JSON as text. Characters that hide or reorder others become escapes, which mean the same.
const jsonText = (data) => toText(data).replace(/[\x7f-\x9f\u200b\u202a-\u202e\u2066-\u2069\ufeff]/g,
  (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`);

// For each kind of JSON value that can be large: the command for its length, and what that counts.
const JSON_LENGTHS = {
  object: ['JSON.OBJLEN', 'member'],
  array: ['JSON.ARRLEN', 'element'],
  string: ['JSON.STRLEN', 'byte'],
};

// Runs a command for each value that names one, and hands `take` the value and the reply.
async function askAbout(key, values, commandOf, take) {
  const asked = values.filter(commandOf);
  if (asked.length === 0) return;
  const replies = await run(...asked.map((value) => [commandOf(value), key.name, value.path]));
  replies.forEach((reply, i) => {
    if (reply instanceof Error) throw reply;
    take(asked[i], reply);
  });
}

// Finds the kind and length of the value at each path, and gets those that are short.
async function describeJson(key, paths) {
  const values = paths.map((path) => ({path}));
  await askAbout(key, values, () => 'JSON.TYPE', (value, reply) => { value.kind = reply?.[0] && toText(reply[0]); });
  await askAbout(key, values, ({kind}) => JSON_LENGTHS[kind]?.[0],
    (value, reply) => { value.length = Number(reply?.[0]); });
  const isShort = ({kind, length}) => kind && (!length || (kind === 'string' && length <= LISTED_STRING_BYTES));
  await askAbout(key, values, (value) => isShort(value) && 'JSON.GET',
    (value, reply) => { value.text = reply && toBytes(jsonText(reply).slice(1, reply.cut ? undefined : -1)); });
  return values;
}

function jsonRow({path, kind, length, text}) {
  const unit = JSON_LENGTHS[kind]?.[1];
  const cells = [toBytes(path), text ?? toBytes(unit ? `${kind} of ${plural(length, unit, `${unit}s`)}` : '…')];
  return Object.assign(cells, {inner: !text && unit && kind !== 'string' && {path, first: 0}});
}

// The server indents a small document, because JSON.parse would round its numbers. Of a large one,
// a page lists the children of one array or object, so that nothing large is fetched.
async function documentPage(key, place) {
  // MEMORY USAGE counts a value that is only on disk as small, so JSON.TYPE loads it first.
  const [, memory] = place ? [] : await run(['JSON.TYPE', key.name], ['MEMORY', 'USAGE', key.name]);
  if (typeof memory === 'bigint' && memory <= WHOLE_DOCUMENT_BYTES) {
    const data = await call('JSON.GET', key.name, 'INDENT', '  ', 'NEWLINE', '\n', 'SPACE', ' ');
    if (data && !data.cut) return {text: jsonText(data)};
  }
  const {path, first} = place ?? {path: '$', first: 0};
  const [parent] = await describeJson(key, [path]);
  if (!jsonRow(parent).inner) return {rows: [jsonRow(parent)]};
  const names = parent.kind === 'object' && ((await call('JSON.OBJKEYS', key.name, path))?.[0] ?? []);
  const length = names ? names.length - (names.at(-1)?.cut ? 1 : 0) : parent.length;
  const end = Math.min(length, first + PAGE_ELEMENTS), paths = [];
  const selector = (i) => names ? jsonText(toBytes(JSON.stringify(toText(names[i])))) : i;
  for (let i = first; i < end; ++i) paths.push(`${path}[${selector(i)}]`);
  return {rows: (await describeJson(key, paths)).map(jsonRow), next: end < length ? {path, first: end} : null,
    caption: `${count(first + 1)} to ${count(end)} of ${count(parent.length)}` +
      (names.cut ? '. Only the first 1 MiB of names can be listed.' : '')};
}

async function bloomPage(key) {
  return {rows: pairs(await call('BF.INFO', key.name)).map(([name, value]) =>
    [toBytes(name), toBytes(typeof value === 'bigint' ? count(value) : 'none')])};
}

// For each type: the command for its length, what that counts, its columns, and how to get a page
// of `n` elements from a place that the page before has named.
const TYPES = {
  string: ['STRLEN', 'byte', [], stringPage],
  hash: ['HLEN', 'field', ['Field', 'Value'], (key, cursor, n) => scanPage('HSCAN', key, cursor, n, pairs)],
  set: ['SCARD', 'member', ['Member'],
    (key, cursor, n) => scanPage('SSCAN', key, cursor, n, (all) => all.map((one) => [one]))],
  list: ['LLEN', 'element', ['Index', 'Element'], async (key, first = 0, n) => rankedPage(key, first,
    (await call('LRANGE', key.name, first, first + n - 1)).map((one, i) => [toBytes(first + i), one]))],
  zset: ['ZCARD', 'member', ['Score', 'Member'], async (key, first = 0, n) => rankedPage(key, first,
    pairs(await call('ZRANGE', key.name, first, first + n - 1, 'WITHSCORES')).map((pair) => pair.reverse()))],
  stream: ['XLEN', 'item', ['ID, newest first', 'Fields'], async (key, last = '+', n) => {
    const reply = await call('XREVRANGE', key.name, last, '-', 'COUNT', n + 1);
    const rows = reply.filter((entry) => Array.isArray(entry[1])).slice(0, n);
    return {rows, next: reply.cut || reply.length > n ? `(${toText(rows.at(-1)[0])}` : null};
  }],
  'ReJSON-RL': [null, null, ['Path', 'Value'], documentPage],
  'MBbloom--': ['BF.CARD', 'item', ['Figure', 'Value'], bloomPage],
};

// Runs a step for the key, and shows what has come of it.
async function withKey(key, step) {
  try {
    await step();
  } catch (error) {
    key.error = error.message;
  }
  if (key === opened) showKey();
}

// `places` has the place of each page up to the wanted one.
const loadPage = (key, places) => withKey(key, async () => {
  const fitting = Math.floor(16 * PAGE_BYTES * key.length / key.memory) || 1;
  const n = key.memory ? Math.min(PAGE_ELEMENTS, fitting) : PAGE_ELEMENTS;
  key.page = {...await TYPES[key.type][3](key, places.at(-1), n), places};
  byId('value')?.scrollTo(0, 0);
});

// After one refusal WHY is not asked again, which would fill ACL LOG.
const loadChanges = (key, n) => withKey(key, async () => {
  const [reply] = whyDenied ? [whyDenied] : await run(['WHY', key.name, n]);
  if (reply instanceof Error && reply.message.startsWith('NOPERM')) whyDenied = reply;
  key.changes = reply instanceof Error ? reply : fieldsOf(reply).writes.map(fieldsOf);
  key.hasEarlier = n === 1 && key.changes.length === 1;
});

async function openKey(name, scroll) {
  const key = opened = {name, id: latin1(name)};
  const number = (reply) => typeof reply === 'bigint' ? Number(reply) : null;
  showSearch();
  await withKey(key, async () => {
    const [type, ttl, memory] = await run(['TYPE', name], ['PTTL', name], ['MEMORY', 'USAGE', name]);
    if (type instanceof Error) throw type;
    Object.assign(key, {type, ttl: number(ttl), memory: number(memory)});
    if (!TYPES[type]) throw new Error('This key does not exist.');
    if (TYPES[type][0]) key.length = number(await call(TYPES[type][0], name));
    await loadPage(key, [undefined]);
  });
  if (key === opened && key.type) await loadChanges(key, 1);
  if (scroll) byId('key').scrollIntoView({block: 'nearest'});
}

function shortened(data) {
  if (Array.isArray(data)) return pairs(data).map((pair) => pair.map(shortened).join(': ')).join('\n');
  if (data.length <= PAGE_BYTES && !data.cut) return readable(data);
  let end = Math.min(data.length, PAGE_BYTES);
  while (end > 0 && (data[end] & 0xc0) === 0x80) --end;
  return `${readable(data.subarray(0, end))} … (${data.cut ? 'over ' : ''}${bytes(data.length)})`;
}

function hexDump(data, first) {
  const lines = [], width = byId('key').clientWidth < 640 ? 8 : 16;
  const hex = (n, length) => n.toString(16).padStart(length, '0');
  for (let at = 0; at < data.length; at += width) {
    const part = data.subarray(at, at + width);
    lines.push(`${hex(first + at, 6)} ${Array.from(part, (byte) => hex(byte, 2)).join(' ').padEnd(3 * width)}` +
      latin1(part).replace(/[^ -~]/g, '.'));
  }
  return lines.join('\n');
}

function pageOf(key) {
  const {data, text, first, rows, next, places, skips, caption} = key.page;
  const place = caption ??
    (data ? `Bytes ${count(first + 1)} to ${count(first + data.length)}` : `Page ${places.length}`);
  const cellOf = (row) => (cell, i) => el('td', {}, row.inner && i > 0
    ? el('button', {onclick: () => loadPage(key, [...places, row.inner])}, toText(cell))
    : el('pre', {}, shortened(cell)));
  return [
    el('h2', {}, 'Value'),
    el('div', {id: 'value', tabindex: 0}, !rows ? el('pre', {}, text ?? plain(data) ?? hexDump(data, first))
      : el('table', {},
        el('thead', {}, el('tr', {}, TYPES[key.type][2].map((name) => el('th', {scope: 'col'}, name)))),
        el('tbody', {}, rows.map((row) => el('tr', {}, row.map(cellOf(row))))))),
    (known(next) || places.length > 1 || skips) && el('div', {id: 'pages'},
      el('span', {}, place, skips && '. An element is over 1 MiB, and may hide a few that follow it.'),
      places.length > 1 && el('button', {onclick: () => loadPage(key, places.slice(0, -1))}, 'Previous'),
      known(next) && el('button', {onclick: () => loadPage(key, [...places, next])}, 'Next')),
  ];
}

function changesOf(key) {
  const text = (data) => data ? readable(data) : '';
  const change = (one) => el('li', {},
    el('time', {}, new Date(Number(one.time_ms)).toLocaleString('sv')),
    el('span', {}, one.command ? el('code', {}, text(one.command).toUpperCase())
      : el('code', {}, text(one.effects?.[0])),
    one.client?.length > 0 && ` by ${text(one.client)}`,
    one.client_name?.length > 0 && ` (${text(one.client_name)})`));
  return [
    el('h2', {}, key.changes.length > 1 ? 'Last changes ' : 'Last change ', el('small', {}, 'from WHY')),
    key.changes instanceof Error ? el('p', {class: 'dim'}, key.changes.message)
      : key.changes.length === 0 ? el('p', {class: 'dim'}, 'The recent log has no change of this key.')
        : el('ol', {id: 'changes'}, key.changes.map(change)),
    key.hasEarlier && el('p', {}, el('button', {onclick: () => loadChanges(key, 10)}, 'Earlier changes')),
  ];
}

function showKey() {
  const key = opened;
  if (!key) return fill('key', el('p', {class: 'dim'}, 'Choose a key to see its value and who changed it last.'));
  const unit = TYPES[key.type]?.[1];
  fill('key',
    el('div', {class: 'bar'}, el('pre', {}, nameOf(key.name)),
      el('button', {onclick: () => openKey(key.name)}, 'Refresh')),
    TYPES[key.type] && el('dl', {class: 'tiles'},
      tile('Type', key.type),
      unit && tile('Size', known(key.length) && plural(key.length, unit, `${unit}s`)),
      tile('Memory', bytes(key.memory)),
      tile('Time to live', known(key.ttl) && (key.ttl < 0 ? 'no expiry' : seconds(key.ttl / 1000)))),
    key.error && el('p', {class: 'bad', role: 'alert'}, key.error),
    key.page && pageOf(key),
    key.changes && changesOf(key));
}

function startKeys() {
  byId('search').addEventListener('submit', (event) => {
    event.preventDefault();
    find();
  });
  byId('match').addEventListener('change', (event) => {
    byId('query').placeholder = {prefix: 'user:', pattern: 'user:*:cart', exact: 'user:42'}[event.target.value];
  });
  showKey();
}
