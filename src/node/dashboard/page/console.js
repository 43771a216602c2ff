// The console. The server splits the typed lines into words, by the rules of inline commands.

const MAX_EXCHANGES = 100;

let exchanges = [];  // {database, text, ms, replies: [[text, is an error]]}
let typed = [];      // earlier commands, which may have passwords and so are not stored
let recalled = 0;    // the place in `typed` of what the prompt shows

function clearConsole() {
  exchanges = [];
  typed = [];
  recalled = 0;
  setLine('');
  showExchanges();
}

// A reply as redis-cli shows it. A text of several lines, such as INFO, is shown as it is.
function formatted(reply, nested) {
  if (reply === null) return '(nil)';
  if (reply instanceof Error) return `(error) ${reply.message}`;
  if (typeof reply === 'bigint') return `(integer) ${reply}`;
  if (typeof reply === 'string') return reply;
  if (!Array.isArray(reply)) {
    const text = plain(reply);
    if (text === null) return quoted(reply);
    return !nested && text.includes('\n') ? text.replaceAll('\r\n', '\n').trimEnd() : JSON.stringify(text);
  }
  const width = String(reply.length).length;
  return reply.map((one, i) => `${String(i + 1).padStart(width)}) ` +
    formatted(one, true).replaceAll('\n', `\n${' '.repeat(width + 2)}`)).join('\n') || '(empty array)';
}

function showExchanges() {
  const output = byId('output');
  show(output, exchanges.map((one) => el('div', {},
    el('div', {class: 'typed'}, el('pre', {}, `${one.database ? `[${one.database}]` : ''}> ${one.text}`),
      el('span', {class: 'dim'}, known(one.ms) ? `${digits(one.ms)} ms` : 'running')),
    one.replies.map(([text, bad]) => el('pre', {class: bad ? 'bad' : ''}, text)))));
  output.scrollTop = output.scrollHeight;
}

async function repliesTo(text) {
  const [, number] = /^select\s+(\d|1[0-5])$/i.exec(text) ?? [];
  if (number) {
    chooseDatabase(Number(number));
    return [[`Commands and keys use database ${number} from here on.`]];
  }
  const replies = await send([text, '\n']);
  const unrun = text.split('\n').filter((line) => line.trim()).length - replies.length;
  return [
    ...replies.map((reply) => [formatted(reply), reply instanceof Error]),
    replies.at(-1)?.cut && ['The reply is cut off at 1 MiB. Ask for less, or use holdfast cli.', true],
    unrun > 0 && [`${plural(unrun, 'further command was', 'further commands were')} not run.`, true],
  ].filter(Boolean);
}

async function runTyped() {
  const text = byId('line').value.trim();
  if (!text) return;
  const [, flushed] = /^\s*(?:trace\s+)?["']?flush(all|db)\b/im.exec(text) ?? [];
  const where = flushed?.toLowerCase() === 'all' ? 'all databases' : `database ${database}`;
  if (flushed && !confirm(`Delete every key in ${where}? This cannot be undone.`)) return;
  setLine('');
  if (typed.at(-1) !== text) typed.push(text);
  recalled = typed.length;
  const exchange = {database, text, replies: []}, began = performance.now();
  exchanges = [...exchanges.slice(1 - MAX_EXCHANGES), exchange];
  showExchanges();
  exchange.replies = await repliesTo(text).catch((error) => [[`(error) ${error.message}`, true]]);
  exchange.ms = performance.now() - began;
  showExchanges();
}

function fitLine() {
  byId('line').rows = Math.min(8, byId('line').value.split('\n').length);
}

function setLine(text) {
  byId('line').value = text;
  fitLine();
}

function startConsole() {
  const line = byId('line');
  byId('prompt').addEventListener('submit', (event) => {
    event.preventDefault();
    runTyped();
  });
  line.addEventListener('input', fitLine);
  line.addEventListener('keydown', (event) => {
    if (event.shiftKey || event.isComposing) return;
    const up = event.key === 'ArrowUp' && recalled > 0 && !line.value.slice(0, line.selectionStart).includes('\n');
    const down = event.key === 'ArrowDown' && recalled < typed.length && !line.value.slice(line.selectionEnd).includes('\n');
    if (event.key === 'Enter') runTyped();
    else if (up || down) setLine(typed[recalled += up ? -1 : 1] ?? '');
    else return;
    event.preventDefault();
  });
}
