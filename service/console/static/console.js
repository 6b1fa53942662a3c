// Scripts for every page. Without JavaScript, pages are readable but do not update.

const MAX_REFRESH_INTERVAL_MS = 60_000;
const DOUBLE_CLICK_MS = 5_000;

/** Asks an authenticating proxy to respond with a status code instead of its sign-in page. */
const FETCH_OPTIONS = { headers: { Accept: "text/html, application/json" }, redirect: "manual" };

/** Whether the response came from such a proxy. Every response from the control plane has a correlation ID. */
const isProxyResponse = (response) =>
  response.type === "opaqueredirect" || (response.status < 500 && !response.headers.has("x-correlation-id"));

const time = () => `${new Date().toISOString().slice(11, 19)} UTC`;

/** Update an element in place to match another, preserving focus, selection and scroll position. */
function morph(old, next) {
  if (old.nodeType !== next.nodeType || old.nodeName !== next.nodeName) {
    old.replaceWith(next);
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  if (old.name === "submission") return; // Both clicks of a double click must send the same ID.
  for (const { name } of [...old.attributes]) {
    // Keep expanded <details> elements open.
    if (!next.hasAttribute(name) && !(name === "open" && old.nodeName === "DETAILS")) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  morphChildren(old, next);
}

function morphChildren(old, next) {
  const oldById = new Map([...old.children].filter((element) => element.id).map((element) => [element.id, element]));
  const nextIds = new Set([...next.children].map((element) => element.id));
  for (const [id, element] of oldById) if (!nextIds.has(id)) element.remove();
  let at = old.firstChild;
  for (const child of [...next.childNodes]) {
    const match = child.id ? oldById.get(child.id) : undefined;
    oldById.delete(child.id);
    while (match && at && at !== match && !at.id) {
      const stale = at;
      at = at.nextSibling;
      stale.remove();
    }
    if (match && at !== match) old.insertBefore(match, at);
    const reusable = match ?? (at && !at.id && !child.id ? at : null);
    if (reusable) {
      at = reusable.nextSibling;
      morph(reusable, child);
    } else {
      old.insertBefore(child, at);
    }
  }
  while (at) {
    const stale = at;
    at = at.nextSibling;
    stale.remove();
  }
}

/**
 * A page section that refreshes periodically while the tab is visible, or when `refresh` is called. It loads `src`, or
 * else the page's own URL.
 */
class LiveView extends HTMLElement {
  #timer;
  #refreshing = false;
  #failures = 0;
  #sessionExpired = false;
  #updatedAt = time();
  #onVisibilityChange = () => (document.hidden ? clearTimeout(this.#timer) : this.refresh());

  connectedCallback() {
    this.#setStatus(`Updated ${this.#updatedAt}`);
    if (!this.#intervalMs) return;
    document.addEventListener("visibilitychange", this.#onVisibilityChange);
    this.#scheduleRefresh();
  }

  disconnectedCallback() {
    document.removeEventListener("visibilitychange", this.#onVisibilityChange);
    clearTimeout(this.#timer);
  }

  async refresh() {
    if (this.#refreshing || this.#sessionExpired) return;
    this.#refreshing = true;
    clearTimeout(this.#timer);
    try {
      const response = await fetch(this.getAttribute("src") ?? location.href, { ...FETCH_OPTIONS, signal: AbortSignal.timeout(30_000) });
      if (response.status === 401 || isProxyResponse(response)) return this.#showSessionExpired();
      if (!response.ok) throw new Error(String(response.status));
      const page = new DOMParser().parseFromString(await response.text(), "text/html");
      document.title = page.title;
      const next = page.getElementById(this.id);
      // The first deployment has created a stage, which the navigation must show too.
      if (next?.hasAttribute("src") && !this.hasAttribute("src")) return location.reload();
      if (next) {
        this.setAttribute("every", next.getAttribute("every")); // It becomes 0 once nothing can change any more.
        morphChildren(this, document.adoptNode(next));
      }
      this.#failures = 0;
      this.#updatedAt = time();
      this.classList.remove("old");
      this.#setStatus(`Updated ${this.#updatedAt}`);
    } catch {
      this.#failures += 1;
      this.classList.add("old");
      this.#setStatus(`The control plane is not responding. Updated ${this.#updatedAt}`, true);
    } finally {
      this.#refreshing = false;
    }
    this.#scheduleRefresh();
  }

  get #intervalMs() {
    return 1000 * Number(this.getAttribute("every"));
  }

  #scheduleRefresh() {
    clearTimeout(this.#timer);
    if (!this.#intervalMs || this.#sessionExpired || document.hidden) return;
    this.#timer = setTimeout(() => this.refresh(), Math.min(MAX_REFRESH_INTERVAL_MS, this.#intervalMs * 2 ** this.#failures));
  }

  #showSessionExpired() {
    this.#sessionExpired = true;
    this.classList.add("old");
    this.#setStatus(`Your session has expired. Updated ${this.#updatedAt}. `, true);
    const link = document.createElement("a");
    link.href = location.href;
    link.textContent = "Sign in";
    document.getElementById("seen")?.append(link);
  }

  #setStatus(text, isProblem = false) {
    const status = document.getElementById("seen");
    if (!status) return;
    status.classList.toggle("problem", isProblem);
    status.setAttribute("aria-live", isProblem ? "polite" : "off");
    if (status.textContent !== text) status.textContent = text;
  }
}

/** A command with a button that copies it. The button is in a shadow tree, so that `morph` leaves it alone. */
class CopyText extends HTMLElement {
  connectedCallback() {
    if (!navigator.clipboard || this.shadowRoot) return;
    const button = document.createElement("button");
    button.type = "button";
    button.part = "button";
    button.textContent = "Copy";
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(this.textContent.trim());
      button.textContent = "Copied";
      setTimeout(() => (button.textContent = "Copy"), 2000);
    });
    this.attachShadow({ mode: "open" }).append(document.createElement("slot"), button);
  }
}

/**
 * Check the proxy's session before submitting a form. If it has expired, the proxy redirects to another site, which
 * browsers silently block for this page's forms (form-action).
 */
const pendingForms = new Map();
document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.method !== "post" || form.action.endsWith("/sign-in") || pendingForms.get(form) === "sent") return;
  event.preventDefault();
  if (pendingForms.has(form)) return;
  pendingForms.set(form, "asking");
  let isExpired = false;
  try {
    // Request this file, which is fast. The page may take seconds to render, or be the response to another form.
    const options = { ...FETCH_OPTIONS, method: "HEAD", cache: "no-store", signal: AbortSignal.timeout(5_000) };
    isExpired = isProxyResponse(await fetch(import.meta.url, options));
  } catch {
    // Submitting the form will show the error.
  }
  if (isExpired) {
    pendingForms.delete(form);
    return showSignInNotice(form);
  }
  pendingForms.set(form, "sent");
  form.requestSubmit(event.submitter);
  // Ignore the second click of a double click, which would make the browser drop the first one's response.
  pendingForms.set(form, "waiting");
  setTimeout(() => pendingForms.delete(form), DOUBLE_CLICK_MS);
});

/** A bulk action that was confirmed proceeds to its next step. */
const nextStep = document.querySelector("form[data-continues]");
if (nextStep) {
  nextStep.querySelector("button").textContent = "Continuing…";
  nextStep.requestSubmit();
}

function showSignInNotice(form) {
  const link = document.createElement("a");
  link.href = "/console";
  link.target = "_blank";
  link.textContent = "Sign in";
  const notice = form.querySelector(".signed-out") ?? document.createElement("p");
  notice.className = "problem signed-out";
  notice.setAttribute("role", "alert");
  notice.replaceChildren("Your session has expired, so the form was not submitted. ", link, " in another tab, then submit it again.");
  form.prepend(notice);
}

/** `/` focuses this page's search, or else the function search. Ctrl-K and ⌘K always focus the function search. */
document.addEventListener("keydown", (event) => {
  const hasModifier = event.ctrlKey || event.metaKey;
  const isSlash = event.key === "/" && !hasModifier && !event.target.matches("input, textarea, select");
  if (!(isSlash || (hasModifier && event.key === "k")) || !document.querySelector(".top nav")) return;
  event.preventDefault();
  const search = document.querySelector(isSlash ? "input[type=search]" : "#search");
  if (search) search.focus();
  else location.assign(`${document.querySelector(".top nav a").href}#search`);
});

/** Drafts and payloads belong to their user. They outlast an expired session, but not signing out. */
const { user } = document.body.dataset;
if (user && sessionStorage.getItem("user") !== user) {
  sessionStorage.clear();
  sessionStorage.setItem("user", user);
}
document.addEventListener("submit", ({ target }) => target.action.includes("/sign-out") && sessionStorage.clear());

/** Discard the drafts of the function whose code was just deployed, or mark them with the event that awaits approval. */
const { deployed, pending: sentAs } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
if (deployed) {
  history.replaceState(null, "", location.pathname + location.search);
  for (const [key, text] of Object.entries(sessionStorage)) {
    const draft = key.startsWith("draft ") && JSON.parse(text);
    if (draft.of !== deployed) continue;
    if (sentAs) sessionStorage.setItem(key, JSON.stringify({ ...draft, sentAs }));
    else sessionStorage.removeItem(key);
  }
}

/** Sign in with the ticket in the URL fragment, and remove the ticket from the browser history. */
function redeemTicket() {
  const ticket = new URLSearchParams(location.hash.slice(1)).get("ticket");
  if (!ticket) return;
  const next = location.pathname + location.search;
  history.replaceState(null, "", next);
  const form = Object.assign(document.createElement("form"), { method: "post", action: "/console/sign-in" });
  for (const [name, value] of Object.entries({ ticket, next })) {
    form.append(Object.assign(document.createElement("input"), { type: "hidden", name, value }));
  }
  document.body.append(form);
  form.submit();
}
addEventListener("hashchange", redeemTicket);
redeemTicket();

/** On a phone, the navigation scrolls sideways. Start with the current page in view. */
const currentTab = document.querySelector(".top nav [aria-current]");
if (currentTab) currentTab.parentElement.scrollLeft = currentTab.offsetLeft + 2 * currentTab.offsetWidth - innerWidth;

customElements.define("live-view", LiveView);
customElements.define("copy-text", CopyText);
