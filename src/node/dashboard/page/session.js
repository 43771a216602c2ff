// The login, and commands as that user (console.h). Keys and values are bytes, in Uint8Arrays.

const encoder = new TextEncoder();
const lenient = new TextDecoder('utf-8', {ignoreBOM: true});
const strict = new TextDecoder('utf-8', {ignoreBOM: true, fatal: true});
const toBytes = (word) => word instanceof Uint8Array ? word : encoder.encode(String(word));
const toText = (data) => lenient.decode(data);
const latin1 = (data) => Array.from(data, (byte) => String.fromCharCode(byte)).join('');
const fromLatin1 = (text) => Uint8Array.from(text, (letter) => letter.charCodeAt(0));

// The bytes as a string in quotes, which the console takes back as the same bytes.
function quoted(data) {
  const named = {'\n': '\\n', '\r': '\\r', '\t': '\\t', '"': '\\"', '\\': '\\\\'};
  const escape = (letter) => named[letter] ?? `\\x${letter.charCodeAt(0).toString(16).padStart(2, '0')}`;
  return `"${latin1(data).replace(/[^ -~]|["\\]/g, escape)}"`;
}

function unquoted(text) {
  const unescape = (_, hex, letter) =>
    hex ? String.fromCharCode(parseInt(hex, 16)) : {n: '\n', r: '\r', t: '\t'}[letter] ?? letter;
  return fromLatin1(latin1(toBytes(text.slice(1, -1))).replace(/\\(?:x([0-9a-f]{2})|(.))/gi, unescape));
}

// The bytes as text; null if they are not UTF-8, or have characters that hide or reorder others.
function plain(data) {
  try {
    const text = strict.decode(data);
    return /[^\P{Cc}\t\n\r]|[\u200b\u202a-\u202e\u2066-\u2069\ufeff]/u.test(text) ? null : text;
  } catch {
    return null;
  }
}
const readable = (data) => plain(data) ?? quoted(data);

const encode = (words) => [`*${words.length}\r\n`,
  ...words.map(toBytes).flatMap((word) => [`$${word.length}\r\n`, word, '\r\n'])];

// Reads replies in RESP2. An error becomes an Error, an integer a BigInt, and a status a string. If
// the server has cut the last reply off, its strings and arrays that lack their end have `cut`.
function decode(data) {
  let at = 0;
  const cut = (value) => Object.assign(value, {cut: true});
  function next() {
    const end = data.indexOf(10, at);
    if (end < 0) {
      at = data.length;
      return cut(new Uint8Array());
    }
    const kind = String.fromCharCode(data[at]), line = toText(data.subarray(at + 1, end - 1));
    at = end + 1;
    if (kind === '+') return line;
    if (kind === '-') return new Error(line);
    if (kind === ':') return BigInt(line);
    const length = Number(line);
    if (length < 0) return null;
    if (kind === '$') {
      const value = data.slice(at, at + length);
      at += length + 2;
      return value.length < length ? cut(value) : value;
    }
    const all = [];
    while (all.length < length && at < data.length) all.push(next());
    return all.length < length || all.at(-1)?.cut ? cut(all) : all;
  }
  const replies = [];
  while (at < data.length) replies.push(next());
  return replies;
}

// A proxy may serve the page under a path. The address is a whole one, because the page's own may
// have a password in it, which fetch() refuses.
const BASE = location.origin + location.pathname.replace(/\/[^/]*$/, '');

let session = JSON.parse(sessionStorage.getItem('session'));  // {user, token}
let database = 0;
let queue = Promise.resolve();

async function post(path, parts) {
  const answer = await fetch(`${BASE}/api/${path}`,
    {method: 'POST', body: new Blob(parts), referrerPolicy: 'same-origin'})
    .catch(() => { throw new Error(`${location.host} does not answer; a command may or may not have run`); });
  if (answer.ok) return new Uint8Array(await answer.arrayBuffer());
  throw Object.assign(new Error((await answer.text()).trim()), {status: answer.status});
}

// Sends the parts of a request's body. A session runs one request at a time, and another tab may
// have the same session.
function send(parts) {
  const head = encode([session?.token ?? '', database]), sender = session;
  async function attempt() {
    try {
      return decode(await post('run', [...head, ...parts]));
    } catch (error) {
      if (error.status === 409) return new Promise((wake) => setTimeout(wake, 200)).then(attempt);
      if (error.status === 410 && sender === session) setSession(null, error.message);
      throw error;
    }
  }
  const replies = queue.then(attempt);
  queue = replies.catch(() => {});
  return replies;
}

const run = (...commands) => send(commands.flatMap(encode));
async function call(...words) {
  const [reply] = await run(words);
  if (reply instanceof Error) throw reply;
  return reply;
}

// Nothing that one user has seen stays in the page for the next.
function setSession(to, why) {
  session = to;
  sessionStorage.setItem('session', JSON.stringify(to));
  byId('database').value = database = 0;
  fill('login-error', why);
  clearKeys();
  clearConsole();
  showView();
}

// Says that the console is closed to this browser before anybody types a password.
async function checkDoor() {
  const error = await post('logout', encode(['-'])).then(() => null, (refusal) => refusal);
  byId('login-fields').hidden = error?.status === 403;
  if (error) fill('login-error', error.message);
}

function chooseDatabase(number) {
  byId('database').value = database = number;
  clearKeys();
  showView();
}

function startSession() {
  fill('database', Array.from({length: 16}, (_, number) => el('option', {}, number)));
  byId('database').addEventListener('change', (event) => chooseDatabase(Number(event.target.value)));
  byId('login').addEventListener('submit', async (event) => {
    event.preventDefault();
    const user = byId('user').value, password = byId('password').value;
    byId('password').value = '';
    try {
      setSession({user, token: toText(await post('login', encode([user, password])))});
    } catch (error) {
      fill('login-error', error.message);
    }
  });
  byId('logout').addEventListener('click', () => {
    post('logout', encode([session.token])).catch(() => {});
    setSession(null);
  });
}
