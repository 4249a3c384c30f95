// The console's page. The agent makes what is shown, as lists of elements and text; this makes them real, keeps the clocks going,
// and goes on with another agent when its own falls silent. A text becomes a text node, and nothing else.

const KEEP = "lockkeeper-pass";
// The agent speaks every 1.5 s.
const SILENCE = 5000;
const SVG = new Set(["svg", "rect"]);

const at = (id) => document.getElementById(id);
const address = new URL(location.href);
const shown = address.searchParams.get("pass");
let pass = shown ?? sessionStorage.getItem(KEEP);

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
  for (const { name } of [...old.attributes]) if (!(name in node[1])) old.removeAttribute(name);
  for (const [name, value] of Object.entries(node[1])) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  fill(old, inside(node));
}

function fill(place, nodes) {
  while (place.childNodes.length > nodes.length) place.lastChild.remove();
  nodes.forEach((node, i) => (place.childNodes[i] ? change(place.childNodes[i], node) : place.append(make(node))));
}

// ---- from whom ---------------------------------------------------------------------------------------------------------

let me, newest;
// Sections that were sent and are not shown yet.
let waiting = {};
let heard = Date.now();
let others = [];
let spoke = location.origin;

function take(line) {
  heard = Date.now();
  const told = JSON.parse(line);
  if (told.me) {
    me = told;
    if (told.pass) sessionStorage.setItem(KEEP, (pass = told.pass));
    others = told.others;
    return;
  }
  ahead = told.as_of - Date.now();
  Object.assign(waiting, told.sections);
  // Another agent may know less than the last one did: the night never goes back.
  if (newest && told.applied < newest.applied) return;
  newest = told;
  for (const [id, section] of Object.entries(waiting)) fill(at(id), [section]);
  waiting = {};
  offer();
  document.title = `${at("now").querySelector("h1")?.textContent ?? ""} ${at("now").querySelector(".state")?.textContent ?? ""}`;
  tick();
}

// Reads until the agent is silent, gone, or wants no more of us.
async function listen(place) {
  const cut = new AbortController();
  const watch = setInterval(() => Date.now() - heard > SILENCE && cut.abort(), 500);
  try {
    heard = Date.now();
    const answer = await fetch(place + "/watch", { signal: cut.signal, headers: pass ? { authorization: "Bearer " + pass } : {} });
    if (answer.status === 401) return "nobody";
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let text = "";;) {
      const { done, value } = await reader.read();
      if (done) return "over";
      const lines = (text + value).split("\n");
      text = lines.pop();
      lines.forEach(take);
    }
  } catch {
    return "silent";
  } finally {
    clearInterval(watch);
  }
}

async function follow() {
  for (let places = [location.origin], turn = 0; ; turn++) {
    const place = places[turn % places.length];
    const before = newest;
    spoke = place;
    const end = await listen(place);
    if (end === "nobody") {
      sessionStorage.removeItem(KEEP);
      at("said").textContent = "This page has ended. Open a new one: lockkeeper console";
      return at("source").classList.add("old");
    }
    // All agents, the one that spoke last at the end.
    const all = [...new Set([location.origin, ...others, ...places])].filter((other) => other !== place);
    if (newest !== before) [places, turn] = [[...all, place], -1];
    at("said").textContent = `${me?.me ?? "The agent"} does not answer; asking the others.`;
    await new Promise((resolve) => setTimeout(resolve, turn < places.length ? 100 : 1000));
  }
}

function tick() {
  for (const clock of document.querySelectorAll("[data-since]")) {
    clock.textContent = running(now() - Number(clock.dataset.since));
  }
  if (!newest) return;
  const age = Date.now() - heard;
  const old = age > SILENCE || newest.stale;
  at("source").classList.toggle("old", old);
  const quorum = newest.stale ? " It hears no quorum, so this may be old." : "";
  at("age").textContent =
    `As ${newest.source} knows it, ${age < 3000 ? "now" : `${Math.round(age / 1000)} s ago`}. ` +
    `${newest.leader ? `${newest.leader} leads.` : "Nobody leads."}${quorum} You are ${me.name} (${me.role}).`;
  if (!old) at("said").textContent = "";
}

// ---- what people decide ------------------------------------------------------------------------------------------------

// The same questions as the command line asks; the agent refuses what the role or the rollout does not allow.
const QUESTIONS = {
  pause: {
    asked: "Pause the rollout?",
    explained: "No further step is handed out; running steps end. Drained stays drained, shut stays shut.",
    reason: "Why? Everybody who looks at the status sees it.",
    yes: "Pause",
  },
  resume: { asked: "Resume the rollout?", explained: "Agents go on with the next steps at once.", yes: "Resume" },
  abort: {
    asked: "Abort the rollout?",
    explained: "Every setting that it changed gets its old value back. This cannot be called back.",
    reason: "Why? It is kept in the history.",
    yes: "Abort",
  },
};

function offer() {
  const state = at("now").querySelector(".state")?.dataset.state;
  for (const button of at("asks").querySelectorAll("button")) {
    const may = button.dataset.may.split(" ").some((right) => me.may[right]);
    const fits = !button.dataset.in || button.dataset.in.split(" ").includes(state);
    button.hidden = !may || !fits;
  }
}

// Any agent may answer; the request's id keeps a second one from doing it again.
async function post(path, body) {
  for (const place of [...new Set([spoke, location.origin, ...others])]) {
    try {
      const headers = { authorization: "Bearer " + pass, "content-type": "application/json" };
      const answer = await fetch(place + path, { method: "POST", headers, body });
      return await answer.json();
    } catch {
      // The next one.
    }
  }
  return { refused: "No agent answered. Look at the events before you ask again." };
}

function open({ asked, explained = "", reason, plan = "", choices }) {
  at("asked").textContent = asked;
  at("explained").textContent = explained;
  at("plan").textContent = plan;
  at("answer").textContent = "";
  at("reason").value = "";
  at("reasoned").hidden = !reason;
  at("reasoned").querySelector("label").textContent = reason ?? "";
  const button = (text, click, chosen) => {
    const made = document.createElement("button");
    made.type = "button";
    made.textContent = text;
    made.classList.toggle("chosen", chosen);
    made.addEventListener("click", click);
    return made;
  };
  const buttons = choices.map(([text, what]) => button(text, () => choose(what()), true));
  at("choices").replaceChildren(button("Close", () => at("question").close(), false), ...buttons);
  at("question").showModal();
}

async function choose(ask) {
  const buttons = at("choices").querySelectorAll(".chosen");
  buttons.forEach((button) => (button.disabled = true));
  at("answer").textContent = ask.what === "apply" ? "Looking once more at everything that the plan needs …" : "Asking …";
  const { done, refused } = await post("/ask", JSON.stringify({ id: crypto.randomUUID(), ...ask }));
  buttons.forEach((button) => (button.disabled = false));
  if (refused === undefined && ask.what !== "approve") return at("question").close();
  at("answer").textContent = refused ?? `Approved. ${done}`;
}

async function read(file) {
  const plan = await file.text();
  const told = await post("/plan", plan);
  if (told.refused) return open({ asked: file.name, explained: told.refused, choices: [] });
  const names = told.signed.map((name, n) => (told.issuers?.[n] ? `${name} (certificate issued by ${told.issuers[n]})` : name));
  const signed = names.length ? `approved by ${names.join(", ")}` : "not approved yet";
  const choices = [];
  if (me.may.approve) choices.push(["Approve", () => ({ what: "approve", plan, reference: at("reason").value })]);
  if (me.may.operate) choices.push(["Start", () => ({ what: "apply", plan })]);
  const reason = me.may.approve ? "Ticket or reason of your approval" : undefined;
  open({ asked: file.name, plan: told.text, explained: `${told.question}\nIt needs ${told.needs}; ${signed}.`, reason, choices });
}

function listenToPeople() {
  at("asks").addEventListener("click", ({ target }) => {
    const what = target.dataset.ask;
    if (what === "plan") return at("file").click();
    const question = QUESTIONS[what];
    if (question) open({ ...question, choices: [[question.yes, () => ({ what, reason: at("reason").value })]] });
  });
  at("file").addEventListener("change", () => {
    const [file] = at("file").files;
    if (file) read(file);
    at("file").value = "";
  });
}

// ---- begin -------------------------------------------------------------------------------------------------------------

if (at("source")) {
  // Where others could read it.
  history.replaceState(null, "", "/");
  listenToPeople();
  setInterval(tick, 1000);
  follow();
} else if (pass && !shown) {
  // The door, for a page that was loaded again and has its pass still.
  location.replace("/?pass=" + encodeURIComponent(pass));
} else {
  sessionStorage.removeItem(KEEP);
}
