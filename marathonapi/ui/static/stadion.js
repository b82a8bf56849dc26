// What pages do beyond links and forms: live values, answers while somebody types, keys (ui.md U-01).
// The server renders everything; this asks for the page again and changes what differs.

const one = (selector, within = document) => within.querySelector(selector);
const all = (selector, within = document) => [...within.querySelectorAll(selector)];
const main = one("main"), search = one("#search input"), question = one("#question");

const EVERY = 600;     // ms between an answer and the next question
const TIMEOUT = 8000;  // ms until a server counts as lost
const TYPING = 200;    // ms of quiet before what was typed is sent

// ---- asking the server ----

// address resolves a link. Requests of scripts must not carry the password that the page's address may have.
function address(link) {
  return Object.assign(new URL(link, location.href), {username: "", password: ""});
}

async function load(link, options) {
  const answer = await fetch(address(link), {signal: AbortSignal.timeout(TIMEOUT), ...options});
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  if (!one("main[data-live]", page) || answer.status >= 500 && !options) throw new Error(answer.statusText);
  localTimes(page);
  return Object.assign(page, {answer});
}

function localTimes(page) {
  for (const time of all("time", page)) {
    const at = new Date(time.dateTime), today = at.toDateString() === new Date().toDateString();
    time.title = at.toLocaleString();
    if (time.className === "exact") time.textContent = today ? clock(at) : `${at.toLocaleDateString()} ${clock(at)}`;
  }
}

const clock = at => at.toLocaleTimeString([], {hourCycle: "h23"});

// ---- changing a page in place (U-03) ----

// named gives each child a name by which it is found again: its key, else its kind and which one of that kind it is.
function named(parent) {
  const seen = {};
  return new Map([...parent.childNodes].map(node => {
    const kind = node.nodeName + (node.getAttribute ? ["data-key", "id", "name"].map(a => node.getAttribute(a)) +
      node.classList[0] + node.hasAttribute("data-own") : "");
    return [kind + (seen[kind] = (seen[kind] ?? 0) + 1), node];
  }));
}

// morph makes a node like another. With how.hold, what has a key stays where it is, and how counts what was kept back.
function morph(node, next, how) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.data !== next.data) node.data = next.data;
    return;
  }
  if (!how.form && (node.hasAttribute("data-own") || node.isEqualNode(next))) return;
  // The JSON comes back as it was typed, unless a field has changed it.
  const typing = node === document.activeElement && node.name !== "json", value = typing ? node.value : next.value;
  for (const name of node.getAttributeNames()) if (!next.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  for (const {name, value} of next.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  if (!node.matches("input, textarea, select")) morphChildren(node, next, how);
  else if (how.form && node.value !== value) node.value = value;
}

function morphChildren(node, next, how) {
  const old = named(node), wanted = named(next);
  const keys = children => [...children].filter(([, child]) => child.dataset?.key).map(([name]) => name);
  const [before, after] = [keys(old), keys(wanted)];
  for (const [name, child] of wanted) if (old.has(name)) morph(old.get(name), child, how);
  if (how.hold && before.join() !== after.join()) {
    how.held = true;
    how.more += after.filter(name => !old.has(name) && wanted.get(name).matches("tr:not(.label)")).length;
    for (const name of before) old.get(name).toggleAttribute("data-gone", !wanted.has(name));
    return;
  }
  // Texts are put in anew, so that no element has to move for one: it would lose its focus and its scrolling.
  if ([...old.keys()].join() === [...wanted.keys()].join()) return;
  for (const [name, child] of old) if (!wanted.has(name) || !child.tagName) child.remove();
  let at = node.firstChild;
  for (const [name, child] of wanted) {
    const kept = child.tagName && old.get(name) || child;
    if (kept === at) at = at.nextSibling;
    else node.insertBefore(kept, at);
  }
}

// ---- live ----

let pointing = false, round = 0, timer;
addEventListener("pointermove", e => pointing = e.pointerType === "mouse" && !!e.target.closest?.("tbody"));
document.documentElement.addEventListener("pointerleave", () => pointing = false);

const atEnd = box => box.scrollHeight - box.scrollTop - box.clientHeight < 8;

async function refresh(asked) {
  const mine = ++round, began = Date.now(), live = one("#live"), log = one("#log");
  const reading = () => log && !atEnd(log) || !getSelection().isCollapsed && main.contains(getSelection().anchorNode);
  clearTimeout(timer);
  if (document.hidden) return;
  try {
    const page = await load(main.dataset.live);
    if (mine !== round) return;
    const lost = live.matches(".lost");
    if (lost || live.hidden) Object.assign(live, {hidden: false, className: "live", textContent: "live"});
    // An error must not take the place of a form in use.
    if ((asked || !reading()) && (page.answer.ok || !one("form[data-own]"))) show(page, asked);
  } catch {
    if (mine !== round) return;
    if (!live.matches(".lost")) {
      Object.assign(live, {hidden: false, className: "live lost", textContent: `not live since ${clock(new Date(began))}`});
    }
  }
  if (asked) loading(false);
  // A server that is slow is asked less often.
  timer = setTimeout(refresh, Math.max(EVERY, Math.min(Date.now() - began, 3000)));
}

function show(page, asked) {
  const how = {hold: !asked && (pointing || !!one("tbody :focus, tbody :checked")), more: 0};
  morph(one("#sections"), one("#sections", page), {});
  morph(main, one("main", page), how);
  Object.assign(one("#changes"), {hidden: !how.held, textContent: how.more ? `Show ${how.more} more` : "Show changes"});
  one("#log")?.scrollTo(0, 1e9);
}

const loading = on => document.body.classList.toggle("loading", on);
one("#changes").onclick = () => refresh(true);
document.addEventListener("visibilitychange", () => refresh());
addEventListener("pageshow", () => loading(false));
addEventListener("click", e => {
  const link = e.target.closest("a[href]:not([download], [href^='#'])");
  if (link && !e.defaultPrevented && !e.ctrlKey && !e.metaKey && !e.shiftKey) loading(true);
  if (e.target.matches("input.all")) for (const box of all("tbody input", e.target.form)) box.checked = e.target.checked;
});

// ---- typing ----

function whenQuiet(work) {
  let waiting;
  return () => { clearTimeout(waiting); waiting = setTimeout(work, TYPING); };
}

search.oninput = whenQuiet(() => {
  if (!one("#apps") || search.form.dataset.sent) return;
  const query = new URLSearchParams(main.dataset.live);
  query.delete("offset");
  search.value ? query.set("q", search.value) : query.delete("q");
  history.replaceState(null, "", main.dataset.live = "?" + query);
  loading(true);
  refresh(true);
});
search.form.onsubmit = () => { search.form.dataset.sent = true; };
addEventListener("pageshow", () => delete search.form.dataset.sent);

// showForm takes over what the server made of a form. An answer to text that has changed since is dropped.
let typed = 0;
function showForm(page) {
  for (const part of all("#question form, #editor, #plan")) {
    const next = one(part.getAttribute("id") ? "#" + part.getAttribute("id") : "#question form", page);
    if (next) morph(part, next, {form: true});
  }
}

const form = one("form[data-preview]");
async function preview() {
  const mine = ++typed, body = new URLSearchParams(new FormData(form)), url = address("");
  if (sending || question && !body.has("value")) return;
  if (question) url.searchParams.set("value", body.get("value"));
  const page = await load(url, question ? {} : {method: "POST", body}).catch(() => null); // "not live" says it
  if (page && mine === typed) showForm(page);
}
if (form) {
  const later = whenQuiet(preview);
  form.addEventListener("input", () => { typed++; later(); });
  if (!question) form.addEventListener("change", later);
}

// What was typed is there again after Back or a reload (U-05).
if (form && !question) {
  const keep = () => history.replaceState({typed: [...new FormData(form)]}, "");
  form.addEventListener("input", whenQuiet(keep));
  form.addEventListener("change", keep);
  for (const [name, value] of history.state?.typed ?? []) {
    const control = one(`[name="${name}"]`, form);
    if (control) control.value = value;
  }
  if (history.state?.typed) {
    main.dataset.live = "?" + new URLSearchParams({stamp: form.elements.stamp.value});
    setTimeout(preview);
  }
}

// A form is sent from here, so that what was typed stays when no server answers (U-14).
let sending = false;
form?.addEventListener("submit", async e => {
  e.preventDefault();
  if (sending) return;
  const body = new URLSearchParams(new FormData(form, e.submitter));
  typed++;
  loading(sending = true);
  try {
    const page = await load("", {method: "POST", body, signal: null});
    if (page.answer.redirected) return location.replace(page.answer.url);
    if (!one("form[data-preview]", page)) throw new Error();
    showForm(page);
  } catch {
    one("[aria-live]").append(Object.assign(document.createElement("p"), {className: "problem",
      textContent: "No server has answered. It may have been done all the same: look at Deployments before you try again."}));
  }
  loading(sending = false);
});

// ---- questions (U-08) ----

if (question) {
  question.removeAttribute("open");
  question.showModal();
  question.onclose = () => history.replaceState(null, "", one("#cancel").href);
  one("#cancel").onclick = e => { e.preventDefault(); question.close(); };
}

// ---- keys (U-64) ----

const keysOn = one("#keys-on");
keysOn.checked = localStorage.keys !== "off";
keysOn.onchange = () => localStorage.keys = keysOn.checked ? "on" : "off";
one("#show-keys").onclick = () => one("#keys").showModal();
one("footer").hidden = false;

function step(by) {
  const links = all("tbody th > a"), at = links.findIndex(link => link.closest("tr").contains(document.activeElement));
  links[Math.max(0, Math.min(links.length - 1, at + by))]?.focus();
}

let afterG = false;
addEventListener("keydown", e => {
  if (e.key === "Enter" && (e.ctrlKey || e.metaKey) && one("#deploy")) return e.preventDefault(), one("#deploy").click();
  if (e.ctrlKey || e.metaKey || e.altKey || one("dialog[open]")) return;
  if (e.key === "Escape") return document.activeElement.blur();
  const row = e.target.closest("tbody tr"), arrow = {ArrowDown: 1, ArrowUp: -1}[e.key];
  if (arrow && (row || e.target === search)) return e.preventDefault(), step(arrow);
  if (!keysOn.checked || e.target.matches("input:not([type=checkbox]), textarea, select")) return;
  const key = afterG && e.key !== "e" ? "g " + e.key : e.key, pressed = `[data-press="${CSS.escape(key)}"]`;
  afterG = key === "g";
  if (key === "/" || key === "s") search.focus(), search.select();
  else if (key === "j" || key === "k") step(key === "j" ? 1 : -1);
  else if (key === "x" && row) one("input", row)?.click();
  else if (one(pressed)) (row && one(pressed, row) || one(pressed)).click();
  else return;
  e.preventDefault();
});

// ---- a shell in an instance (U-21) ----

const shell = one("#shell"), KEPT = 200_000; // characters of its output
if (shell) {
  const screen = one("pre", shell), input = one("input", shell), decoder = new TextDecoder();
  const print = text => { screen.textContent = (screen.textContent + text).slice(-KEPT); screen.scrollTo(0, 1e9); };
  let socket;
  const connect = () => new Promise(opened => {
    const s = Object.assign(new WebSocket(address(shell.dataset.url).href.replace(/^http/, "ws")), {binaryType: "arraybuffer"});
    s.onopen = () => opened(s);
    s.onmessage = ({data}) => print(typeof data === "string" ? JSON.parse(data).error ?? "" : decoder.decode(data.slice(1), {stream: true}));
    s.onclose = () => { socket = null; print("\nThe shell has ended. The next command starts another.\n"); };
  });
  shell.onreset = async () => (await socket)?.close();
  shell.onsubmit = async e => {
    e.preventDefault();
    const line = input.value + "\n";
    input.value = "";
    print("$ " + line);
    (await (socket ??= connect())).send(new TextEncoder().encode(line));
  };
}

// ---- the addresses of Marathon's UI (U-05) ----

function fromMarathon() {
  if (!location.hash.startsWith("#/")) return;
  const old = new URL(location.hash.slice(1), "http://marathon"), given = name => old.searchParams.getAll(name);
  const [, kind, name = "", part] = old.pathname.split("/").map(decodeURIComponent);
  const id = name.split("/").filter(s => /^[a-z0-9]/.test(s)).map(s => "/" + encodeURIComponent(s)).join("");
  const statuses = ["running", "deploying", "suspended", "failing", "waiting"];
  const q = [...[...given("filterText"), ...given("filterLabels[]")].map(decodeURIComponent),
    ...given("filterStatus[]").map(n => "is:" + (statuses[n] ?? "waiting")),
    ...given("filterHealth[]").map(health => "is:" + (health === "unhealthy" ? health : "running"))].join(" ");
  const tab = {configuration: "?tab=configuration", volumes: "?tab=configuration", debug: "?tab=history"}[part];
  let to = "apps" + id + (tab ?? (q && "?" + new URLSearchParams({q})));
  if (part && !tab) to = "instances/" + encodeURIComponent(part);
  if (kind === "deployments") to = kind;
  if (given("modal").includes("new-app")) to = "new" + (kind === "group" ? "?group=" + id : "");
  location.replace(one(".brand").href + to);
}
addEventListener("hashchange", fromMarathon);

localTimes(document);
if (!location.hash) one("#log")?.scrollTo(0, 1e9);
const first = one("#editor input[autofocus]");
first?.setSelectionRange(first.value.length, first.value.length);
Object.assign(one("#live"), {hidden: false, textContent: "live"});
timer = setTimeout(refresh, EVERY);
fromMarathon();
