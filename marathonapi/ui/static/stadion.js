// Adds live updates, previews while typing and keyboard shortcuts to pages that also work without JavaScript.
// The server renders all HTML. This script fetches the current page again and applies the differences.

const find = (selector, root = document) => root.querySelector(selector);
const findAll = (selector, root = document) => [...root.querySelectorAll(selector)];
const main = find("main"), search = find("#search input"), dialog = find("#question");

const POLL_INTERVAL_MS = 600; // between a response and the next request
const TIMEOUT_MS = 8000; // until the server counts as unreachable
const DEBOUNCE_MS = 200; // after the last keystroke until input is sent

// ---- fetching pages ----

// resolveURL makes a link absolute. It removes credentials, because fetch rejects URLs that contain them.
function resolveURL(link) {
  return Object.assign(new URL(link, location.href), {username: "", password: ""});
}

class LoginRequired extends Error {}

const fetchResponse = (link, options) => fetch(resolveURL(link), {signal: AbortSignal.timeout(TIMEOUT_MS), ...options});

// readPage returns the page in a response, or null if the response is not a page of this UI.
async function readPage(response) {
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (!find("main[data-live]", page)) return null;
  localizeTimes(page);
  return Object.assign(page, {response});
}

async function fetchPage(link, options) {
  const response = await fetchResponse(link, options);
  if (response.status === 401) throw new LoginRequired();
  const page = await readPage(response);
  if (!page || response.status >= 500 && !options) throw new Error(response.statusText);
  return page;
}

function localizeTimes(page) {
  for (const time of findAll("time", page)) {
    const at = new Date(time.dateTime), today = at.toDateString() === new Date().toDateString();
    time.title = at.toLocaleString();
    // The Swedish format is that of ISO 8601, which a search of the logs accepts.
    if (time.className === "exact") time.textContent = today ? formatTime(at) : at.toLocaleString("sv");
    if (time.className === "clock") time.textContent = formatClock(at);
  }
  for (const zone of findAll("input.zone", page)) zone.value = Intl.DateTimeFormat().resolvedOptions().timeZone;
  for (const axis of findAll(".time-axis[data-start]", page)) localizeTimeAxis(axis);
  find("#field-timezone", page)?.setAttribute("list", "zones");
}

// The browser knows the names of the time zones, so the server need not send them.
if (find("#field-timezone")) {
  const zones = document.body.appendChild(Object.assign(document.createElement("datalist"), {id: "zones"}));
  zones.append(...["UTC", ...Intl.supportedValuesOf("timeZone")].map(name => new Option(name)));
}

const formatTime = date => date.toLocaleTimeString([], {hourCycle: "h23"});

const formatMinute = date => date.toLocaleTimeString([], {hourCycle: "h23", hour: "2-digit", minute: "2-digit"});
const formatClock = date => date.toDateString() === new Date().toDateString() ? formatMinute(date) :
  `${date.toLocaleDateString([], {weekday: "short", day: "numeric", month: "short"})} ${formatMinute(date)}`;

// ---- charts ----

const DAY_MS = 86_400_000, MIN_TICK_PERCENT = 3, MAX_TICK_PERCENT = 97, MAX_READOUT_CHANGES = 2;

// readAxis returns the times of a chart's axis in milliseconds, and the number of its steps.
const readAxis = ({dataset: d}) => ({start: Date.parse(d.start), step: 1000 * d.step, steps: +d.steps, tick: 1000 * d.tick});

// localizeTimeAxis moves the labels from round times in UTC to round times in the user's time zone.
function localizeTimeAxis(axis) {
  const {start, step, steps, tick} = readAxis(axis), [text] = axis.children, end = start + step * steps;
  const labelOf = at => tick < DAY_MS ? formatMinute(at) :
    at.toLocaleDateString([], tick === DAY_MS ? {weekday: "short"} : {day: "numeric", month: "short"});
  axis.replaceChildren();
  for (let utc = Math.floor((start - DAY_MS) / tick) * tick; utc < end + DAY_MS; utc += tick) {
    const at = new Date(utc + 60_000 * new Date(utc).getTimezoneOffset()), percent = 100 * (at - start) / (end - start);
    if (percent < MIN_TICK_PERCENT || percent > MAX_TICK_PERCENT) continue;
    text.setAttribute("x", percent.toFixed(1) + "%");
    text.textContent = labelOf(at);
    axis.append(text.cloneNode(true));
  }
}

// shownStep is the step whose values all charts show, and the plot in which the user has selected it.
let shownStep = null;

function showStep(selection) {
  if (!selection && !shownStep) return;
  shownStep = selection;
  for (const chart of findAll(".chart")) {
    const plot = find(".plot", chart), readout = find(".readout", chart), {start, step, steps} = readAxis(find(".time-axis", chart));
    const n = selection?.step, lines = [];
    if (selection) {
      const from = new Date(start + n * step), changes = plot === selection.plot ? findAll(`.chart-panel li[data-step="${n}"]`) : [];
      lines.push(`${find("figcaption span", chart).textContent}: ${plot.dataset.readouts.split("|")[n] || "no data"}`,
        `${formatClock(from)}–${formatMinute(new Date(+from + step))}`,
        ...changes.slice(0, MAX_READOUT_CHANGES).map(change => change.lastElementChild.textContent));
      if (changes.length > MAX_READOUT_CHANGES) lines.push(`and ${changes.length - MAX_READOUT_CHANGES} more`);
    }
    // A screen reader announces only the chart that has the focus.
    readout.ariaLive = plot === document.activeElement ? "polite" : "off";
    if (readout.textContent !== lines.join("\n")) readout.textContent = lines.join("\n");
    readout.classList.toggle("long", lines.length > 2);
    find(".cursor", plot).setAttribute("d", selection ? `M${n + 0.5} 0V100` : "");
  }
}

function selectStep(plot, step) {
  showStep({plot, step: Math.max(0, Math.min(plot.viewBox.baseVal.width - 1, Math.floor(step)))});
}

function followPointer(e) {
  const plot = e.target.closest?.(".plot"), box = plot?.getBoundingClientRect();
  plot ? selectStep(plot, (e.clientX - box.left) / box.width * plot.viewBox.baseVal.width) : showStep(null);
}
addEventListener("pointermove", followPointer);
addEventListener("pointerdown", followPointer);
addEventListener("focusout", e => e.target === shownStep?.plot && showStep(null));
addEventListener("keydown", e => {
  const offset = {ArrowLeft: -1, ArrowRight: 1}[e.key];
  if (offset && !e.altKey && e.target.matches(".plot")) selectStep(e.target, (shownStep?.step ?? Infinity) + offset);
});

// ---- updating the page in place ----

// childrenByKey returns a node's children, indexed by keys that are stable across renders. A key consists of the
// child's tag, its identifying attributes and its position among similar siblings.
function childrenByKey(parent) {
  const seen = {};
  return new Map([...parent.childNodes].map(node => {
    const kind = node.nodeName + (node.getAttribute ? ["data-key", "id", "name"].map(a => node.getAttribute(a)) +
      node.classList[0] + node.hasAttribute("data-own") : "");
    return [kind + (seen[kind] = (seen[kind] ?? 0) + 1), node];
  }));
}

// morph updates node to match next. If update.hold is set, elements with a data-key are not added, moved or removed,
// and update.held and update.more record the deferred changes. If update.form is set, form values are updated too, except those
// that differ from update.form, which holds the values at the time of the request.
function morph(node, next, update) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.data !== next.data) node.data = next.data;
    return;
  }
  if (!update.form && (node.hasAttribute("data-own") || node.isEqualNode(next))) return;
  const isNewer = node.matches("input:not([type=radio], [type=checkbox], [type=hidden]), textarea, select") &&
    update.form?.has(node.name) && update.form.get(node.name) !== node.value;
  const value = isNewer || node.name === "typed" ? node.value : next.value;
  for (const name of node.getAttributeNames()) if (!next.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  for (const {name, value} of next.attributes) if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  if (!node.matches("input, textarea, select")) morphChildren(node, next, update);
  else if (update.form && node.value !== value) node.value = value;
}

function morphChildren(node, next, update) {
  const old = childrenByKey(node), wanted = childrenByKey(next);
  const keys = children => [...children].filter(([, child]) => child.dataset?.key).map(([name]) => name);
  const [before, after] = [keys(old), keys(wanted)];
  for (const [name, child] of wanted) if (old.has(name)) morph(old.get(name), child, update);
  if (update.hold && before.join() !== after.join()) {
    update.held = true;
    update.more += after.filter(name => !old.has(name) && wanted.get(name).matches("tr:not(.label)")).length;
    for (const name of before) old.get(name).toggleAttribute("data-gone", !wanted.has(name));
    return;
  }
  // Reinsert text nodes instead of moving elements around them. A moved element loses its focus and scroll position.
  if ([...old.keys()].join() === [...wanted.keys()].join()) return;
  for (const [name, child] of old) if (!wanted.has(name) || !child.tagName) child.remove();
  let at = node.firstChild;
  for (const [name, child] of wanted) {
    const kept = child.tagName && old.get(name) || child;
    if (kept === at) at = at.nextSibling;
    else node.insertBefore(kept, at);
  }
}

// ---- live updates ----

let pointerOverRows = false, latestRequest = 0, timer;
addEventListener("pointermove", e => pointerOverRows = e.pointerType === "mouse" && !!e.target.closest?.("tbody, .topology, .releases, .attention"));
document.documentElement.addEventListener("pointerleave", () => pointerOverRows = false);

const isScrolledToEnd = box => box.scrollHeight - box.scrollTop - box.clientHeight < 8;

async function refresh(userRequested) {
  const request = ++latestRequest, startedAt = Date.now(), live = find("#live"), log = find("#log");
  const isReading = () => log && !isScrolledToEnd(log) || !getSelection().isCollapsed && main.contains(getSelection().anchorNode);
  clearTimeout(timer);
  if (document.hidden) return;
  // A search of logs reads megabytes from each agent, so it is not repeated.
  if (!userRequested && find("[data-still]")) return;
  try {
    const page = await fetchPage(main.dataset.live);
    if (request !== latestRequest) return;
    const isPaused = !userRequested && isReading();
    if (live.matches(".lost") && find("#outcome[data-unknown]")) showOutcome("The server responds again. " + MAY_BE_APPLIED);
    const className = isPaused ? "live paused" : "live";
    if (live.className !== className) Object.assign(live, {className, hidden: !isPaused, textContent: "paused while you read"});
    // Do not replace a form that is being edited with an error page.
    if (!isPaused && (page.response.ok || !find("form[data-own]"))) showPage(page, userRequested);
    // The status above a log stays current while the user reads the log.
    else if (isPaused && getSelection().isCollapsed && find(".head", page)) morph(find(".head"), find(".head", page), {});
    noticeOtherChanges(page);
  } catch (error) {
    if (request !== latestRequest) return;
    if (!live.matches(".lost")) {
      Object.assign(live, {hidden: false, className: "live lost", textContent: `not live since ${formatTime(new Date(startedAt))}`});
    }
    // The login opens in another tab, so that the input of a form is kept.
    if (error instanceof LoginRequired && !find("a", live)) {
      live.append(Object.assign(document.createElement("a"), {href: find(".brand").href, target: "_blank", textContent: "Log in again"}));
    }
  }
  if (userRequested) setLoading(false);
  // Poll a slow server less often.
  timer = setTimeout(refresh, Math.max(POLL_INTERVAL_MS, Math.min(Date.now() - startedAt, 3000)));
}

function showPage(page, userRequested) {
  const update = {hold: !userRequested && (pointerOverRows || !!find("tbody :focus, tbody :checked")), more: 0};
  morph(find("#sections"), find("#sections", page), {});
  morph(main, find("main", page), update);
  showStep(shownStep);
  Object.assign(find("#changes"), {hidden: !update.held, textContent: update.more ? `Show ${update.more} more` : "Show changes"});
  find("#log")?.scrollTo(0, 1e9);
}

const setLoading = on => document.body.classList.toggle("loading", on);
find("#changes").onclick = () => refresh(true);
document.addEventListener("visibilitychange", () => refresh());
addEventListener("pageshow", () => setLoading(false));
addEventListener("click", e => {
  const link = e.target.closest("a[href]:not([download], [href^='#'])");
  if (link && !e.defaultPrevented && !e.ctrlKey && !e.metaKey && !e.shiftKey) setLoading(true);
  if (e.target.matches("input.all")) for (const box of findAll("tbody input", e.target.form)) box.checked = e.target.checked;
});

// ---- search and form previews ----

function debounce(work) {
  let waiting;
  return () => { clearTimeout(waiting); waiting = setTimeout(work, DEBOUNCE_MS); };
}

search.oninput = debounce(() => {
  if (!find("#apps") || search.form.dataset.sent) return;
  const query = new URLSearchParams(main.dataset.live);
  query.delete("offset");
  search.value ? query.set("q", search.value) : query.delete("q");
  history.replaceState(null, "", main.dataset.live = "?" + query);
  setLoading(true);
  refresh(true);
});
search.form.onsubmit = () => { search.form.dataset.sent = true; };
addEventListener("pageshow", () => delete search.form.dataset.sent);

// inputVersion counts edits, so that a response to outdated input can be discarded.
let inputVersion = 0;

const form = find("form[data-preview]");
const readForm = submitter => new URLSearchParams(new FormData(form, submitter));

// showForm applies the server's rendering of the form. The argument sent holds the form's values at the time of the request.
function showForm(page, sent) {
  const next = find("form[data-preview]", page), outcome = find("#outcome"), focused = document.activeElement;
  if (!next) return;
  morph(form, next, {form: sent});
  if (outcome) find("[aria-live]", form).append(outcome);

  // An input is replaced with a text area if its value gets a line break.
  if (!focused.isConnected && focused.id) document.getElementById(focused.id)?.focus();
  if (!dialog) saveInput();
}

async function preview(body = readForm()) {
  const request = ++inputVersion, sent = readForm(), url = resolveURL("");
  if (sending || dialog && !body.has("value") && !find("textarea", form)) return;
  if (dialog && body.has("value")) url.searchParams.set("value", body.get("value"));

  body.delete("once");
  body.set("preview", "");
  const page = await fetchPage(url, body.has("value") ? {} : {method: "POST", body}).catch(() => null); // refresh reports outages
  if (page && request === inputVersion) showForm(page, sent);
}
if (form) {
  const schedulePreview = debounce(preview);
  form.addEventListener("input", e => {
    inputVersion++;
    // Another kind of app has other rows, which must appear before the user goes on.
    e.target.name === "kind" ? form.requestSubmit(find("[value=kind]", form)) : schedulePreview();
  });
}

// Pasted lines of an .env file become variables. Other pasted lines stay in their value, although an input would join them.
form?.addEventListener("paste", e => {
  const input = e.target, text = e.clipboardData.getData("text");
  const isEmptyName = /^env\.\d+\.name$/.test(input.name) && input.selectionEnd - input.selectionStart === input.value.length;
  if (isEmptyName && text.includes("=") || input.name === "dotenv" && !input.value) {
    e.preventDefault();
    const body = readForm();
    body.set("dotenv", text);
    submit(body);
  } else if (input.matches("input[name$='.value']") && text.trim().includes("\n")) {
    const area = document.createElement("textarea");
    for (const {name, value} of input.attributes) area.setAttribute(name, value);
    area.value = input.value;
    area.setSelectionRange(input.selectionStart, input.selectionEnd);
    input.replaceWith(area);
    area.focus();
    e.preventDefault();
    document.execCommand("insertText", false, text);
  }
});

// noticeOtherChanges requests a new preview if the definition in the editor has been changed or deleted. That preview shows the change.
let storedVersion = find("#editor")?.dataset.version;
function noticeOtherChanges(page) {
  const version = find("#editor", page)?.dataset.version ?? "";
  if (storedVersion === undefined || version === storedVersion) return;
  storedVersion = version;
  preview();
}

// Restore the editor's input after Back or a reload.
let isDiscarded = false;
function saveInput() {
  history.replaceState(isDiscarded ? null : {typed: [...new FormData(form)]}, "");
}
if (form && !dialog) {
  form.addEventListener("input", debounce(saveInput));
  form.addEventListener("change", saveInput);
  if (history.state?.typed) setTimeout(preview, 0, new URLSearchParams(history.state.typed));
  addEventListener("click", e => {
    if (!e.target.matches("#discard")) return;
    isDiscarded = true;
    saveInput();
  });
}

find("#copy-token")?.addEventListener("click", async ({target}) => {
  getSelection().selectAllChildren(find(".secret-value"));
  // Over plain HTTP, browsers offer only the older command.
  const isCopied = await navigator.clipboard?.writeText(getSelection().toString()).then(() => true, () => false) ||
    document.execCommand("copy");
  target.textContent = isCopied ? "Copied" : "Press Ctrl+C to copy";
});

// The Back button must not reveal a secret.
addEventListener("pagehide", () => {
  find("#secret")?.reset();
  find("#new-token")?.remove();
});

const MAY_BE_APPLIED = "The change may have been applied. Check Deployments before you try again.";

// showOutcome reports the result of a submission whose response does not contain the form. It replaces the previous report.
function showOutcome(text, isUnknown) {
  find("#outcome")?.remove();
  const outcome = Object.assign(document.createElement("p"), {id: "outcome", className: "problem", textContent: text});
  outcome.toggleAttribute("data-unknown", !!isUnknown);
  find("[aria-live]", dialog ?? main).append(outcome);
}

async function showResponse(response, sent) {
  if (response.status === 401) return showOutcome("You are no longer logged in. Nothing was changed. Log in and try again.");
  const page = await readPage(response);
  if (page && find("form[data-preview]", page)) {
    const focusID = find("#editor [autofocus]", page)?.id;
    find("#outcome")?.remove();
    showForm(page, sent);
    return document.getElementById(focusID)?.focus();
  }
  if (page && find(".problem", page)) return showOutcome(find(".problem", page).textContent);
  if (response.status < 400 || response.status >= 500) throw new Error(response.statusText);
  showOutcome(`The request was rejected with the status ${response.status}. Nothing was changed.`);
}

// submit sends a form with fetch, so that the input is preserved if the server does not respond.
let sending = false;
async function submit(body) {
  if (sending) return;
  const request = ++inputVersion, sent = readForm(), mayChange = dialog || ["deploy", "save", "over"].some(name => body.has(name));
  setLoading(sending = true);
  try {
    const response = await fetchResponse("", {method: "POST", body, signal: null});
    // Only a successful change redirects. The next page can still fail, for example after users revoke their own session.
    if (response.redirected) return location.replace(response.url);
    await showResponse(response, sent);
  } catch {
    showOutcome("The server did not respond. " + (mayChange ? MAY_BE_APPLIED : "Try again."), mayChange);
  }
  setLoading(sending = false);
  if (request !== inputVersion) preview();
}
form?.addEventListener("submit", e => {
  e.preventDefault();
  submit(readForm(e.submitter));
});

// ---- confirmation dialogs ----

// A dialog is a page of its own, so the browser does not know which control opened it. findOpener identifies that control
// by the dialog's query string. For an item of a menu, it returns the menu's button.
function findOpener(query) {
  const asked = new URLSearchParams(query);
  const opensDialog = (link, names) => names.every(name => `${new URL(link.href).searchParams.getAll(name)}` === `${asked.getAll(name)}`);
  const links = findAll("a[href*='ask=']", main);
  const opener = links.find(link => opensDialog(link, ["ask", "id", "value"])) ?? links.find(link => opensDialog(link, ["ask", "id"])) ??
    findAll("button[name=ask]", main).find(button => button.value === asked.get("ask"));
  const menu = opener?.closest("[popover]");
  return menu ? find(`[popovertarget="${menu.id}"]`) : opener;
}

if (dialog) {
  const query = location.search;
  dialog.removeAttribute("open");
  dialog.showModal();
  find("input[name=value]", dialog)?.select();
  dialog.onclose = () => {
    history.replaceState(null, "", find("#cancel").href);
    delete sessionStorage.confirmed;
    const opener = findOpener(query), ids = new URLSearchParams(query).getAll("id");
    // The buttons for several rows are visible only while rows are selected.
    if (opener?.closest(".bulk")) for (const box of findAll("tbody input[name=id]")) box.checked = ids.includes(box.value);
    opener?.focus();
  };
  find("#cancel").onclick = e => { e.preventDefault(); dialog.close(); };
  dialog.addEventListener("submit", () => sessionStorage.confirmed = location.pathname + query);
} else if (sessionStorage.confirmed) {
  const confirmed = resolveURL(sessionStorage.confirmed);
  delete sessionStorage.confirmed;
  // The focus does not return to a row, because rows are not added or removed while one of them has the focus.
  const opener = confirmed.pathname === location.pathname && findOpener(confirmed.search);
  if (opener && !opener.closest("tbody")) opener.focus();
}

// ---- keyboard shortcuts ----

const shortcutsEnabled = find("#keys-on");
shortcutsEnabled.checked = localStorage.keys !== "off";
shortcutsEnabled.onchange = () => localStorage.keys = shortcutsEnabled.checked ? "on" : "off";
find("#show-keys").onclick = () => find("#keys").showModal();
find("#show-keys").hidden = false;

function moveFocus(offset) {
  const links = findAll(".attention .name > a, tbody th a:first-of-type, .runs h3 > a, .topology h2 > a");
  const at = links.findIndex(link => link.closest("tr, li, .card").contains(document.activeElement));
  links[Math.max(0, Math.min(links.length - 1, at + offset))]?.focus();
}

let gPressed = false;
addEventListener("keydown", e => {
  if (e.key === "Enter" && (e.ctrlKey || e.metaKey) && find("#deploy")) return e.preventDefault(), find("#deploy").click();
  if (e.ctrlKey || e.metaKey || e.altKey || find("dialog[open]")) return;
  if (e.key === "Escape") return document.activeElement.blur();
  const row = e.target.closest("tbody tr, .attention li, .runs > li, .topology .card"), arrow = {ArrowDown: 1, ArrowUp: -1}[e.key];
  if (arrow && (row || e.target === search)) return e.preventDefault(), moveFocus(arrow);
  if (!shortcutsEnabled.checked || e.target.matches("input:not([type=checkbox]), textarea, select")) return;
  const key = gPressed && e.key !== "e" ? "g " + e.key : e.key, pressed = `[data-press="${CSS.escape(key)}"]`;
  gPressed = key === "g";
  if (key === "/" || key === "s") search.focus(), search.select();
  else if (key === "j" || key === "k") moveFocus(key === "j" ? 1 : -1);
  else if (key === "x" && row) find("input", row)?.click();
  else if (find(pressed)) (row && find(pressed, row) || find(pressed)).click();
  else return;
  e.preventDefault();
});

// ---- shell in an instance ----

const shell = find("#shell"), MAX_SHELL_OUTPUT = 200_000; // characters
if (shell) {
  const screen = find("pre", shell), input = find("input", shell), decoder = new TextDecoder();
  const print = text => { screen.textContent = (screen.textContent + text).slice(-MAX_SHELL_OUTPUT); screen.scrollTo(0, 1e9); };
  let socket;
  const connect = () => new Promise(opened => {
    const s = Object.assign(new WebSocket(resolveURL(shell.dataset.url).href.replace(/^http/, "ws")), {binaryType: "arraybuffer"});
    s.onopen = () => opened(s);
    s.onmessage = ({data}) => print(typeof data === "string" ? JSON.parse(data).error ?? "" : decoder.decode(data.slice(1), {stream: true}));
    s.onclose = () => { socket = null; print("\nThe shell has exited. The next command starts a new one.\n"); };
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

// ---- redirects from the URLs of Marathon's UI ----

function redirectMarathonURL() {
  if (!location.hash.startsWith("#/")) return;
  const old = new URL(location.hash.slice(1), "http://marathon"), params = name => old.searchParams.getAll(name);
  const [, kind, name = "", part] = old.pathname.split("/").map(decodeURIComponent);
  const id = name.split("/").filter(s => /^[a-z0-9]/.test(s)).map(s => "/" + encodeURIComponent(s)).join("");
  const statuses = ["running", "deploying", "suspended", "failing", "waiting"];
  const q = [...[...params("filterText"), ...params("filterLabels[]")].map(decodeURIComponent),
    ...params("filterStatus[]").map(n => "is:" + (statuses[n] ?? "waiting")),
    ...params("filterHealth[]").map(health => "is:" + (health === "unhealthy" ? health : "running"))].join(" ");
  const tab = {configuration: "?tab=configuration", volumes: "?tab=configuration", debug: "?tab=history"}[part];
  let to = "apps" + id + (tab ?? (q && "?" + new URLSearchParams({q})));
  if (part && !tab) to = "instances/" + encodeURIComponent(part);
  if (kind === "deployments") to = kind;
  if (params("modal").includes("new-app")) to = "new" + (kind === "group" ? "?group=" + id : "");
  location.replace(find(".brand").href + to);
}
addEventListener("hashchange", redirectMarathonURL);

localizeTimes(document);
if (!location.hash) find("#log")?.scrollTo(0, 1e9);
const firstInput = find("#editor input[autofocus]");
firstInput?.setSelectionRange(firstInput.value.length, firstInput.value.length);
timer = setTimeout(refresh, POLL_INTERVAL_MS);
redirectMarathonURL();
