// The overview: what /api/cluster tells, as tiles, tables and lists.

const SLOTS = 16384;

// `columns`: [title, class]. Rows are lists of cells; a cell that is no element is a text.
function table(title, note, columns, groups) {
  const cell = (value, i) => {
    const is = {class: columns[i][1] || '', 'data-is': columns[i][0]};
    return i === 0 ? el('th', {...is, scope: 'row'}, value) : el('td', is, value);
  };
  return [
    el('h2', {}, title, ' ', el('small', {}, note)),
    el('div', {class: 'card wide', role: 'region', 'aria-label': title, tabindex: 0},
      el('table', {},
        el('thead', {}, el('tr', {}, columns.map(([name, cls]) =>
          el('th', {scope: 'col', class: cls || ''}, name)))),
        groups.map(({kind, rows}) => el('tbody', {},
          kind ? el('tr', {}, el('th', {class: 'kind', colspan: columns.length, scope: 'rowgroup'}, kind)) : null,
          rows.map(({id, cells}) => el('tr', id ? {id} : {}, cells.map(cell))))))),
  ];
}

const GOOD = new Set(['up', 'active', 'leads', 'follows']);
const state = (name) => el('span', {class: GOOD.has(name) ? 'good' : 'bad'}, name);

function ranges(text) {
  return text.split(/[ ,]+/).filter(Boolean).map((part) => {
    const [first, last] = part.split('-').map(Number);
    return [first, (known(last) ? last : first) + 1];
  });
}

function slotBar(text) {
  const all = ranges(text);
  const has = sum(all, ([first, end]) => end - first);
  return [
    el('svg', {class: 'slots', viewBox: `0 0 ${SLOTS} 8`, preserveAspectRatio: 'none', 'aria-hidden': true},
      el('rect', {class: 'all', width: SLOTS, height: 8}),
      all.map(([first, end]) => el('rect', {class: 'its', x: first, width: end - first, height: 8}))),
    ' ', all.length > 4 ? `${count(has)} in ${all.length} ranges` : text || 'none',
  ];
}

function copy(one, shard, down) {
  const leads = one.node === shard.primary;
  const lost = one.stalled || down.has(one.node);
  const note = down.has(one.node) ? 'down' : one.stalled ? 'stalled' : leads ? 'primary'
    : !known(one.behind) ? 'replica, lag unknown' : one.behind > 0 ? `replica, ${count(one.behind)} behind` : 'replica';
  return el('a', {class: `copy${leads ? ' leads' : ''}${lost ? ' lost' : ''}`, href: `#node-${one.node}`},
    one.node, el('span', {class: lost ? '' : 'dim'}, ` ${note}`));
}

// A server of several processes is a cluster inside, but one server to its operator.
const isOneServer = (told) => told.kind === 'server' || told.processes > 1;
const deviceUse = (shard) => `${bytes(shard.used) || 'none'} of ${bytes(shard.size)}`;

function shards(told) {
  const devices = isOneServer(told) ? told.shards.filter((shard) => shard.device) : [];
  fill('devices', devices.length > 0 && table('Volumes and WAL devices', '', [['Name'], ['Used', 'n']],
    [{rows: devices.map((shard) => ({cells: [shard.device, deviceUse(shard)]}))}]));
  if (isOneServer(told)) return fill('shards');
  const down = new Set(told.nodes.filter((node) => node.state === 'down').map((node) => node.node));
  const columns = [['Shard'], ['State'], ['Epoch', 'n'], ['Primary and replicas'], ['Keys', 'n'], ['Slots']];
  const cells = (shard) => [
    shard.shard, state(shard.view), count(shard.epoch), shard.copies.map((one) => copy(one, shard, down)),
    shard.device ? deviceUse(shard) : count(shard.keys), shard.device || slotBar(shard.slots)];
  const shown = (all) => told.kind === 'group' ? all.slice(1, -1) : all;
  fill('shards', table(told.kind === 'group' ? 'Replication' : 'Shards', 'lag is counted in log entries',
    shown(columns), [{rows: told.shards.map((shard) => ({id: `shard-${shard.shard}`, cells: shown(cells(shard))}))}]));
}

const memoryOf = (node) => node.memory_counted_bytes ?? node.memory_bytes;
// The sum of the limits is 0 unless each node that reports has one.
function memoryLimit(told) {
  const limits = told.nodes.filter((node) => known(memoryOf(node))).map((node) => node.memory_limit_bytes);
  return limits.every(Boolean) ? sum(limits, (limit) => limit) : 0;
}

function nodes(told) {
  if (told.kind === 'server') return fill('nodes');
  const cluster = told.kind === 'cluster' && !isOneServer(told);
  const memory = (node) =>
    bytes(memoryOf(node)) + (node.memory_limit_bytes ? ` of ${bytes(node.memory_limit_bytes)}` : '');
  const columns = [
    [isOneServer(told) ? 'Process' : 'Node', '', (node) => node.node],
    ['State', '', (node) => state(node.state)],
    ['Address', 'long', (node) => node.address],
    told.nodes.some((node) => node.zone) && ['Zone', 'long', (node) => node.zone],
    cluster && ['Primaries', 'n', (node) => count(node.primaries)],
    cluster && ['Replicas', 'n', (node) => known(node.copies) && count(node.copies - node.primaries)],
    ['Commands/s', 'n', (node) => count(node.commands_per_second)],
    ['Commit p99', 'n', (node) => micros(node.commit_p99_us)],
    ['Clients', 'n', (node) => count(node.clients)],
    ['Memory', 'n', memory],
    ['Resident', 'n', (node) => bytes(node.memory_resident_bytes)],
    ['Disk', 'n', (node) => bytes(node.disk_bytes || null)],
    ['Free', 'n', (node) => bytes(node.disk_free_bytes)],
  ].filter(Boolean);
  const row = (node) => ({id: `node-${node.node}`, cells: columns.map((column) => column[2](node))});
  const groups = !cluster ? [['', told.nodes]]
    : [['Storage', told.nodes], ['Gateways', told.gateways], ['Coordinators', told.coordinators]];
  fill('nodes', table(isOneServer(told) ? 'Processes' : 'Nodes', '', columns,
    groups.filter(([, all]) => all.length > 0).map(([kind, all]) => ({kind, rows: all.map(row)}))));
}

function moves(told) {
  if (told.moves.length === 0) return fill('moves');
  const columns = [['Move'], ['State'], ['From', 'n'], ['To', 'n'], ['Slots', 'long'], ['Progress'], ['Left', 'n'],
    ['Waits for', 'long']];
  const progress = (move) => {
    const keys = move.keys_moved + move.keys_left;
    if (keys === 0) return null;
    return [el('progress', {value: move.keys_moved, max: keys, 'aria-label': 'keys moved'}), ' ',
      `${Math.floor(100 * move.keys_moved / keys)} %, ${count(move.keys_per_second)} keys/s`];
  };
  fill('moves', table('Moves', 'slots on their way to another shard', columns, [{
    rows: told.moves.map((move) => ({cells: [
      move.number || 'leaves', move.state, move.from || '', move.to || '', move.slots, progress(move),
      move.seconds_left > 0 ? seconds(move.seconds_left) : '', move.waits_for]})),
  }]));
}

const when = (ms) => ms ? el('time', {datetime: new Date(ms).toISOString()}, clock(ms)) : el('time', {}, 'earlier');

function list(id, title, note, all, parts) {
  if (all.length === 0) return fill(id);
  fill(id, el('h2', {}, title, ' ', el('small', {}, note)),
    el('ol', {class: 'card'}, all.map((one) => el('li', {}, parts(one)))));
}

// VIEW HISTORY names the three steps of a change of primary by their epochs.
const plainDecision = (change) => change
  .replace(/epoch \d+ allocated/g, 'a change of its primary or replicas begins')
  .replace(/epoch \d+ forming, candidate (node \d+)/g, '$1 prepares to be its primary')
  .replace(/epoch \d+ active, primary (node \d+)/g, '$1 is its primary');

function lists(told) {
  const calls = new Map();
  for (const [name, n] of told.nodes.flatMap((node) => Object.entries(node.recent_calls ?? {}))) {
    calls.set(name, (calls.get(name) ?? 0) + n);
  }
  const busiest = [...calls].sort((a, b) => b[1] - a[1]).slice(0, 10);
  list('busiest', 'Busiest commands', 'calls in about the last minute', busiest, ([name, n]) => [
    el('code', {}, name.replace('|', ' ').toUpperCase()),
    el('progress', {value: n, max: busiest[0][1], 'aria-hidden': true}), el('span', {}, count(n))]);
  list('slow', 'Slow commands', 'from SLOWLOG', told.slow_commands, (one) => [
    when(one.time_ms), el('b', {class: 'took'}, micros(one.took_us)),
    el('span', {}, el('code', {}, one.command), told.nodes.length > 1 ? ` on ${one.node}` : '')]);
  list('decisions', 'Decisions', 'of the coordinators, the newest first', isOneServer(told) ? [] : told.decisions,
    (one) => [when(one.time_ms), el('span', {}, plainDecision(one.change))]);
}

function sums(told) {
  const up = told.nodes.filter((node) => node.state === 'up').length;
  const slots = told.shards.filter((shard) => !shard.device);
  // Free room is not added up: nodes may share a disk, and the fullest one refuses writes first.
  const free = told.nodes.map((node) => node.disk_free_bytes).filter(known).sort((a, b) => a - b);
  const used = sum(told.nodes, memoryOf), limit = memoryLimit(told);
  const backup = told.last_backup_ms;
  fill('sums',
    tile('Keys', slots.every((shard) => known(shard.keys)) && count(sum(slots, (shard) => shard.keys))),
    !isOneServer(told) && tile('Nodes up', `${up} of ${told.nodes.length}`),
    tile('Clients', count(sum([...told.nodes, ...told.gateways, ...told.coordinators], (node) => node.clients))),
    tile('Memory', [bytes(used), ' ', el('small', {}, limit ? `of ${bytes(limit)}` : 'no limit'), limit > 0 &&
      el('progress', {class: used > limit ? 'bad' : '', value: used, max: limit, 'aria-hidden': true})],
    {class: 'broad'}),
    told.nodes.some((node) => node.memory_resident_bytes) &&
      tile('Resident', bytes(sum(told.nodes, (node) => node.memory_resident_bytes))),
    tile('Disk', bytes(sum(told.nodes, (node) => node.disk_bytes))),
    tile(isOneServer(told) ? 'Free on disk' : 'Least free disk', bytes(free[0])),
    tile('Last backup', backup ? `${seconds(Math.max(0, told.time_ms - backup) / 1000)} ago`
      : el('small', {}, 'none since the start')));
}

function badge(text, isGood) {
  byId('health').className = isGood ? 'good' : 'bad';
  fill('health', text);
  document.title = `${text}: Holdfast`;
}

function showVerdict({service, serves, can_lose: canLose, restore, causes}) {
  const notices = causes.filter((cause) => cause.notice).length, problems = causes.length - notices;
  badge([problems > 0 && plural(problems, 'problem', 'problems'), notices > 0 && plural(notices, 'notice', 'notices')]
    .filter(Boolean).join(', ') || 'All is well', causes.length === 0);
  fill('verdict', tile('Serves', serves, {class: service === 'all' ? 'good' : 'bad'}),
    tile('Can lose', canLose), tile('Restore', restore));
  fill('problems', causes.map((cause) => el('li', {},
    cause.title && el('h2', {}, cause.title), el('b', {}, cause.reports.join('\n')), cause.advice,
    cause.steps.map((step) => el('p', {}, `${step.purpose}: `, el('code', {}, step.command))))));
}

function render(told) {
  showVerdict(told.verdict);
  const role = told.coordinators.some((one) => one.node === told.told_by) ? 'coordinator' : 'node';
  const revision = told.kind === 'cluster' && `revision ${told.revision}`;
  fill('told', [...isOneServer(told) ? [] : [`${role} ${told.told_by}`, revision],
    `version ${told.version}`, clock(told.time_ms)].filter(Boolean).join(' · '));
  fill('notes', told.nodes.filter((node) => node.note).map((node) => el('li', {}, `Node ${node.node}: ${node.note}.`)));
  sums(told);
  moves(told);
  shards(told);
  nodes(told);
  lists(told);
}
