// Enhances the server-rendered pages: live refresh, deferred sections, filter, theme and commands.
"use strict";

const root = document.documentElement;
const FETCH_TIMEOUT_MS = 25000;
const STALE_AFTER_MS = 12000;
const RETRY_MS = 2000;
const SECTION_REFRESH_MS = 20000;

root.classList.add("js");
try {
  if (localStorage.theme) root.dataset.theme = localStorage.theme;
} catch {
  // Storage is disabled, so the theme follows the system.
}

function switchTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  root.dataset.theme = (root.dataset.theme ?? system) === "dark" ? "light" : "dark";
  try {
    localStorage.theme = root.dataset.theme;
  } catch {
    // The choice lasts for this page.
  }
}

// Updates `old` in place, which keeps the focus, typed text, open details and running animations.
function morph(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  if (old.matches(".options, .copy")) return;
  if (old.dataset.load && old.dataset.load === fresh.dataset.load && old.dataset.key === fresh.dataset.key) return;
  for (const name of old.getAttributeNames()) {
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  morphChildren(old, fresh);
}

function morphChildren(old, fresh) {
  const [before, after] = [[...old.childNodes], [...fresh.childNodes]];
  after.forEach((node, index) => (before[index] ? morph(before[index], node) : old.append(node)));
  before.slice(after.length).forEach((node) => node.remove());
}

async function fetchPage(address, headers) {
  const response = await fetch(address, { headers, signal: AbortSignal.timeout(FETCH_TIMEOUT_MS) });
  // The token has expired, and the server will show its sign-in form.
  if (response.status === 403) location.reload();
  if (!response.ok) throw new Error(`HTTP ${response.status}`);
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

// A refresh lets the server wait for other clusters. A page load does not.
const WAIT = { "x-console-refresh": "1" };
const live = { timer: 0, request: 0, waitingSince: Infinity, updated: Date.now(), hasFailed: false };

function scheduleRefresh() {
  const delay = document.querySelector("main").dataset.refresh;
  clearTimeout(live.timer);
  if (delay !== undefined && !document.hidden) {
    live.timer = setTimeout(() => refresh(WAIT), live.hasFailed ? RETRY_MS : Number(delay));
  }
}

async function refresh(headers) {
  const request = ++live.request;
  clearTimeout(live.timer);
  live.waitingSince = Math.min(live.waitingSince, Date.now());
  const page = await fetchPage(location.href, headers).catch(() => null);
  if (request !== live.request) return;
  live.hasFailed = !page;
  live.waitingSince = Infinity;
  if (page) {
    live.updated = Date.now();
    morph(document.querySelector("main"), page.querySelector("main"));
    enhance();
  }
  showStaleness();
  scheduleRefresh();
}

function showStaleness() {
  const isStale = live.hasFailed || Date.now() - live.waitingSince > STALE_AFTER_MS;
  const seconds = Math.round((Date.now() - live.updated) / 1000);
  document.getElementById("stale").hidden = !isStale;
  document.getElementById("stale-age").textContent = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  root.classList.toggle("stale", isStale);
}

// Fills an element from the element with the same id on the page at `data-load`.
const loads = new WeakMap();

async function loadSection(section) {
  const identity = () => `${section.dataset.load} ${section.dataset.key}`;
  const last = loads.get(section);
  if (last?.identity === identity() && Date.now() < last.due) return;
  const load = { identity: identity(), due: Infinity };
  loads.set(section, load);
  const page = await fetchPage(section.dataset.load, WAIT).catch(() => null);
  load.due = Date.now() + (page ? SECTION_REFRESH_MS : RETRY_MS);
  if (page && loads.get(section) === load) morphChildren(section, page.getElementById(section.id));
}

function shellWord(text) {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

// Returns the command-line words for a field with `data-flag`. An empty flag is a positional argument.
function commandWords(field) {
  const { flag, list, otherwise } = field.dataset;
  if (field.type === "checkbox") return field.checked ? [flag] : [];
  const values = (list === undefined ? [field.value] : field.value.split(",").map((v) => v.trim())).filter(Boolean);
  if (values.length === 0) return otherwise ? [otherwise] : [];
  return values.map((value) => (flag ? flag + (value.startsWith("-") ? "=" : " ") : "") + shellWord(value));
}

function updateForm(form) {
  const words = [...form.querySelectorAll("[data-flag]")].flatMap(commandWords);
  const options = form.querySelector(".options");
  const parts = words.map((word) => ` ${word}`).join("").split(/(?<= )(--[\w-]+)/);
  const flag = (textContent) => Object.assign(document.createElement("span"), { className: "flag", textContent });
  options?.replaceChildren(...parts.map((part, index) => (index % 2 ? flag(part) : part)));
  const confirmation = form.querySelector("[data-expect]");
  if (confirmation) form.querySelector(".actions button").disabled = confirmation.value !== confirmation.dataset.expect;
}

function enhance() {
  document.querySelectorAll("[data-load]").forEach(loadSection);
  document.querySelectorAll("form").forEach(updateForm);
}

async function copy(button) {
  const code = button.previousElementSibling;
  try {
    await navigator.clipboard.writeText(code.textContent);
    button.textContent = "Copied";
  } catch {
    // Pages on plain HTTP have no clipboard.
    getSelection().selectAllChildren(code);
    button.textContent = "Selected";
  }
  setTimeout(() => (button.textContent = "Copy"), 1500);
}

let filterTimer = 0;

function filter(form) {
  history.replaceState(null, "", `?${new URLSearchParams(new FormData(form))}`);
  clearTimeout(filterTimer);
  filterTimer = setTimeout(() => refresh({}), 150);
}

document.addEventListener("click", ({ target }) => {
  if (target.closest("#theme")) switchTheme();
  if (target.closest(".copy")) copy(target.closest(".copy"));
});

document.addEventListener("input", ({ target: { form } }) => {
  if (form?.matches("[data-filter]")) filter(form);
  else if (form) updateForm(form);
});

document.addEventListener("keydown", (event) => {
  const field = document.getElementById("filter");
  if (event.key === "/" && field && !event.target.matches("input")) {
    event.preventDefault();
    field.focus();
  }
});

// A hidden tab makes no requests.
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && document.querySelector("main").dataset.refresh) refresh(WAIT);
});

document.addEventListener("DOMContentLoaded", () => {
  enhance();
  scheduleRefresh();
  setInterval(showStaleness, 1000);
});
