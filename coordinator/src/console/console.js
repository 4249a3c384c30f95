// The console's page. The agent makes what is shown, as lists of elements and text; this makes them real, keeps the clocks going,
// and goes on with another agent when its own falls silent. A text becomes a text node, and nothing else.

// The page may be served under any path, beside the consoles of other clusters.
const HOME = new URL(".", location.href).href;
const PASS_KEY = "lockkeeper-pass " + HOME;
const DIRECT_KEY = "lockkeeper-direct " + HOME;
// The agent sends a line every second.
const STALE_MS = 3500;
// A proxy needs time to give up on one agent and try the next.
const CONNECT_MS = 8000;
// A request gets more time to arrive if it is long: a phone sends at least so many characters in a millisecond.
const UPLOAD_RATE = 20;
// How often a request is sent to a proxy, which may choose another agent each time.
const PROXY_TRIES = 3;
// How many characters of a log the page holds.
const LOG_MAX = 500_000;
const IN_DOUBT = "\nAn agent that did not answer may have done it, or may still do it: check the page before you try again.";
const SVG = new Set(["svg", "rect"]);

const at = (id) => document.getElementById(id);
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const shown = new URLSearchParams(location.search).get("pass") ?? new URLSearchParams(location.hash.slice(1)).get("pass");
let pass = shown ?? sessionStorage.getItem(PASS_KEY);

// ---- what --------------------------------------------------------------------------------------------------------------

// Server's clock minus ours: ages count by the clock of the agent that answered.
let ahead = 0;
const now = () => Date.now() + ahead;

function running(ms) {
  const s = Math.max(0, Math.floor(ms / 1000));
  const two = (n) => String(n).padStart(2, "0");
  const rest = two(s % 60);
  return s < 3600 ? `${Math.floor(s / 60)}:${rest}` : `${Math.floor(s / 3600)}:${two(Math.floor(s / 60) % 60)}:${rest}`;
}

function moment(ms) {
  const then = new Date(ms);
  const time = then.toLocaleTimeString([], { hourCycle: "h23" });
  return then.toDateString() === new Date(now()).toDateString() ? time : `${then.toLocaleDateString()} ${time}`;
}

// What stands in an element: its own, or for a moment and a running clock what they are here and now.
function inside([, attributes, ...nodes]) {
  if (attributes["data-at"]) return [moment(Number(attributes["data-at"]))];
  if (attributes["data-since"]) return [running(now() - Number(attributes["data-since"]))];
  return nodes;
}

function make(node) {
  if (typeof node === "string") return document.createTextNode(node);
  const [name, attributes] = node;
  const made = SVG.has(name) ? document.createElementNS("http://www.w3.org/2000/svg", name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...inside(node).map(make));
  return made;
}

// Changes only what differs, so that a reader keeps the place, the marked text and the focus.
function change(old, node) {
  if (typeof node === "string") {
    if (old.nodeType !== Node.TEXT_NODE) old.replaceWith(make(node));
    else if (old.data !== node) old.data = node;
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE || old.localName !== node[0]) return old.replaceWith(make(node));
  // A button under a finger must not turn into another one.
  if (old.dataset.open !== node[1]["data-open"]) return old.replaceWith(make(node));
  for (const { name } of [...old.attributes]) if (!(name in node[1]) && name !== "open") old.removeAttribute(name);
  for (const [name, value] of Object.entries(node[1])) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  fill(old, inside(node));
}

function fill(place, nodes) {
  while (place.childNodes.length > nodes.length) place.lastChild.remove();
  nodes.forEach((node, i) => (place.childNodes[i] ? change(place.childNodes[i], node) : place.append(make(node))));
}

// ---- from whom ---------------------------------------------------------------------------------------------------------

let me, newest;
// The highest entry of the log that an agent has known.
let applied = 0;
// Sections that were sent and are not shown yet.
let waiting = {};
// The ids of those that are.
const filled = new Set();
// When the data on the page arrived. Attempts to connect leave it alone.
let updated = Date.now();
let ended = false;
// Where agents can be reached. Behind a proxy that is the proxy alone.
const places = new Set([HOME]);
let current = HOME;

const isStale = () => ended || Date.now() - updated > STALE_MS;

// Leaves nothing that the pass has shown, also in a dialog.
function empty() {
  [newest, waiting] = [undefined, {}];
  for (const id of filled) at(id).replaceChildren();
  show({ title: "" });
  at("question").close();
  document.title = "Lockkeeper";
}

function take(line) {
  const told = JSON.parse(line);
  if (told.withdrawn) {
    // The next connection tells whether the pass has ended, or only has a lesser role.
    applied = Math.max(applied, told.applied);
    return empty();
  }
  if (told.me) {
    if (me && me.role !== told.role) empty();
    me = told;
    if (told.pass) sessionStorage.setItem(PASS_KEY, (pass = told.pass));
    if (told.origin + "/" === HOME) {
      sessionStorage.setItem(DIRECT_KEY, "yes");
      told.others.forEach((other) => places.add(other + "/"));
    }
    return;
  }
  Object.assign(waiting, told.sections);
  // Another agent may know less than the last one did.
  if (told.applied < applied) return;
  [newest, applied, updated, ahead] = [told, told.applied, Date.now(), told.as_of - Date.now()];
  for (const id of Object.keys(waiting).filter(at)) {
    fill(at(id), [waiting[id]]);
    filled.add(id);
  }
  waiting = {};
  tick();
}

// Reads until the agent is silent or gone, or refuses the pass.
async function listen(place) {
  const cut = new AbortController();
  let deadline = Date.now() + (places.size > 1 ? STALE_MS : CONNECT_MS);
  const watch = setInterval(() => Date.now() > deadline && cut.abort(), 250);
  try {
    const answer = await fetch(place + "watch", { signal: cut.signal, headers: pass ? { authorization: "Bearer " + pass } : {} });
    ended = answer.status === 401;
    if (ended) empty();
    if (!answer.ok) return;
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let text = "";;) {
      const { done, value } = await reader.read();
      if (done) return;
      const lines = (text + value).split("\n");
      text = lines.pop();
      lines.forEach(take);
      current = place;
      // An agent that is behind or has no quorum is left for another.
      if (newest && !newest.stale) deadline = Math.max(deadline, updated + STALE_MS);
      if (text) deadline = Math.max(deadline, Date.now() + STALE_MS);
    }
  } catch {
    // The caller tries the next agent, and the header shows the age.
  } finally {
    clearInterval(watch);
    cut.abort();
  }
}

async function follow() {
  for (let turn = 0; !ended; turn++) {
    await listen([...places][turn % places.size]);
    await sleep(isStale() ? 700 : 200);
  }
  sessionStorage.removeItem(PASS_KEY);
}

function notice() {
  if (ended) return "This link has expired or was revoked. To get a new one: lockkeeper console";
  if (isStale()) return "No agent answers with current data. Reconnecting …";
  return newest?.stale ? `${newest.source} has no quorum, so its data may be out of date.` : "";
}

function tick() {
  const [stale, warning] = [isStale(), notice()];
  at("source").classList.toggle("old", warning !== "");
  at("source").dataset.state = ended ? "ended" : warning ? "stale" : newest ? "live" : "connecting";
  fill(at("said"), warning ? [warning] : []);
  // A dialog covers the header.
  const buttons = at("choices").querySelectorAll(".chosen");
  for (const button of buttons) button.disabled = stale || sending === dialogs;
  fill(at("unheard"), stale && buttons.length ? [warning] : []);
  if (!newest) return fill(at("age"), warning ? [] : ["Connecting …"]);
  // Nobody knows whether an outage has gone on since the last update.
  const until = stale ? newest.as_of : now();
  for (const clock of document.querySelectorAll("[data-since]")) fill(clock, [running(until - Number(clock.dataset.since))]);
  for (const button of document.querySelectorAll("[data-open]")) button.disabled = stale;
  const seconds = Math.floor((Date.now() - updated) / 1000);
  const age = seconds < 120 ? `${seconds} s` : `${Math.floor(seconds / 60)} min`;
  const source = stale
    ? `Stale: last update from ${newest.source} ${age} ago, at ${moment(newest.as_of)}`
    : `${newest.stale ? "Connected to" : "Live from"} ${newest.source} · ${newest.leader ? `leader: ${newest.leader}` : "no leader"}`;
  fill(at("age"), [`${source} · ${me.name} (${me.role})`]);
  const words = [...at("now").querySelectorAll("h1, .state")].map((part) => part.textContent);
  document.title = (warning ? "(stale) " : "") + words.join(" ");
}

// ---- what people decide ------------------------------------------------------------------------------------------------

// An agent that works on a request sends a blank line every second, so a long check is told from a hang.
async function postTo(address, body) {
  const cut = new AbortController();
  let silence = setTimeout(() => cut.abort(), CONNECT_MS + body.length / UPLOAD_RATE);
  try {
    const headers = { authorization: "Bearer " + pass, "content-type": "application/json" };
    const answer = await fetch(address, { method: "POST", headers, body, signal: cut.signal });
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let text = ""; ; ) {
      const { done, value } = await reader.read();
      if (done) return text.trimStart().startsWith("{") ? JSON.parse(text) : { failed: ` (HTTP ${answer.status})` };
      text += value;
      clearTimeout(silence);
      silence = setTimeout(() => cut.abort(), CONNECT_MS);
    }
  } catch {
    return { failed: "" };
  } finally {
    clearTimeout(silence);
  }
}

// Asks one agent after another until one answers, and calls `body` for each. `missed` is called for each that does not answer,
// and may still have the request.
async function post(path, body, missed = () => {}) {
  const untried = places.size > 1 ? [...places] : Array(PROXY_TRIES).fill(HOME);
  let status = "";
  while (untried.length && !ended) {
    // The agent that sends the news comes first.
    const [place] = untried.splice(Math.max(0, untried.indexOf(current)), 1);
    const answer = await postTo(place + path, body());
    if (answer.failed === undefined) return answer;
    status = answer.failed || status;
    missed();
  }
  return { refused: `No agent answered${status}.` };
}

// Counts the dialogs shown so far. `sending` is the number of one whose request is on its way.
let dialogs = 0;
let sending;

// Returns a function that says whether this dialog is still the one on the screen.
function show({ title, body, field = "", required = false, choices = [], status = "" }) {
  const mine = ++dialogs;
  const isOpen = () => mine === dialogs && at("question").open;
  at("asked").textContent = title;
  at("explained").replaceChildren(...(body ? [make(body)] : []));
  at("log").textContent = "";
  at("answer").textContent = status;
  Object.assign(at("reason"), { value: "", required });
  at("reasoned").hidden = !field;
  at("reasoned").querySelector("label").textContent = field;
  const button = (label, style, onclick) => Object.assign(make(["button", { type: "button", class: style }, label]), { onclick });
  const buttons = choices.map(([label, ask]) => button(label, "chosen", () => choose(ask, isOpen)));
  at("choices").replaceChildren(button("Close", "", () => at("question").close()), ...buttons);
  if (!at("question").open) at("question").showModal();
  tick();
  return isOpen;
}

async function choose(ask, isOpen) {
  const reason = (at("reason").value = at("reason").value.trim());
  if (!at("reason").reportValidity()) return;
  const mine = (sending = dialogs);
  tick();
  at("answer").textContent = ask.what === "apply" ? "Running the preflight checks …" : "Sending …";
  // The log carries out an id only once. While a silent agent may have it, another click repeats it.
  const id = ask.id ?? crypto.getRandomValues(new Uint32Array(4)).join("-");
  const body = () => JSON.stringify({ ...ask, id, reason, reference: reason, sent: now() });
  const answer = await post("ask", body, () => {
    ask.id = id;
    if (isOpen()) at("answer").textContent = "An agent does not answer. Trying another …";
  });
  if (sending === mine) sending = undefined;
  const refused = answer.refused && answer.refused + (ask.id ? IN_DOUBT : "");
  if (!newest) return;
  if (!isOpen()) return refused && show({ title: "Your last request failed", status: refused });
  if (ask.what === "rollback" && refused?.includes("LK3045")) {
    await question(at("asked").textContent, JSON.stringify({ open: "rollback-again" }), refused);
    at("reason").value ||= reason;
  } else if (refused) at("answer").textContent = refused;
  else if (ask.what.startsWith("approve")) show({ title: at("asked").textContent, status: "Approved." });
  else at("question").close();
}

// `status` stays below the question.
async function question(title, request, status = "") {
  for (let isOpen = show({ title, status: "Checking …" }); ; await sleep(200)) {
    const { done, refused } = await post("dialog", () => request);
    if (!isOpen()) return;
    isOpen = show(done ? { ...done, status } : { title, status: refused });
    if (!done?.pending) return;
  }
}

async function readPlan(file) {
  const isOpen = show({ title: file.name, status: "Checking …" });
  const text = await file.text();
  const { dialog, refused } = await post("plan", () => text);
  if (isOpen()) show({ ...dialog, title: file.name, body: dialog && ["div", {}, ["p", {}, dialog.title], dialog.body], status: refused });
}

// Follows the output for as long as the step runs and the dialog is open.
async function showLog({ rollout, step, attempt }) {
  const isOpen = show({ title: `Log of step ${step}`, status: "Loading …" });
  const log = at("log");
  for (let offset = 0, cut = false; isOpen(); ) {
    const { done, refused } = await post("log", () => JSON.stringify({ rollout, step, attempt, offset }));
    if (!isOpen()) return;
    if (refused) {
      at("answer").textContent = refused;
      await sleep(3000);
      continue;
    }
    attempt = done.attempt;
    at("asked").textContent = `Log of step ${step}, attempt ${attempt}${done.member ? ` on ${done.member}` : ""}`;
    if (done.output?.text) {
      const atEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 20;
      log.append(done.output.text);
      if (log.textContent.length > LOG_MAX) [log.textContent, cut] = [log.textContent.slice(-LOG_MAX), true];
      if (atEnd) log.scrollTop = log.scrollHeight;
    }
    offset = done.output?.next ?? offset;
    if (done.output?.more) continue;
    const state = done.open ? "Still running …" : log.textContent ? "End of the output." : `No output. ${done.report}`;
    at("answer").textContent = state + (cut ? ` The beginning is left out; see lockkeeper logs ${step}` : "");
    if (!done.open) return;
    await sleep(1000);
  }
}

function listenToPeople() {
  document.querySelector("main").addEventListener("click", ({ target }) => {
    if (!target.dataset.open) return;
    const wanted = JSON.parse(target.dataset.open);
    if (wanted.open === "file") at("file").click();
    else if (wanted.open === "log") showLog(wanted);
    else question(target.textContent, target.dataset.open);
  });
  at("file").addEventListener("change", () => {
    const [file] = at("file").files;
    if (file) readPlan(file);
    at("file").value = "";
  });
}

// ---- begin -------------------------------------------------------------------------------------------------------------

if (at("source")) {
  if (pass) sessionStorage.setItem(PASS_KEY, pass);
  // Where others could read it.
  history.replaceState(null, "", HOME);
  listenToPeople();
  setInterval(tick, 250);
  follow();
} else if (pass && !shown) {
  // A page that was reloaded. A proxy would log a pass in the address.
  location.replace(sessionStorage.getItem(DIRECT_KEY) ? "?pass=" + encodeURIComponent(pass) : "?open");
} else {
  sessionStorage.removeItem(PASS_KEY);
}
