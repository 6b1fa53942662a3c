// What every page does by itself. Without scripts everything can be read, and nothing moves.

const LONGEST_PAUSE = 60_000;

/** Asks a proxy that signs people in to say so by its status, not by its page. */
const ASKING = { headers: { Accept: "text/html, application/json" }, redirect: "manual" };

/** Whether such a proxy has answered: each answer of the service itself has an id. */
const isOfProxy = (answer) =>
  answer.type === "opaqueredirect" || (answer.status < 500 && !answer.headers.has("x-correlation-id"));

const time = () => `${new Date().toISOString().slice(11, 19)} UTC`;

/** Make an element like another one, in place: focus, selection and scrolling stay where they are. */
function morph(old, next) {
  if (old.nodeType !== next.nodeType || old.nodeName !== next.nodeName) {
    old.replaceWith(next);
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== next.data) old.data = next.data;
    return;
  }
  for (const { name } of [...old.attributes]) {
    // What somebody has unfolded stays so.
    if (!next.hasAttribute(name) && !(name === "open" && old.nodeName === "DETAILS")) old.removeAttribute(name);
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  morphChildren(old, next);
}

function morphChildren(old, next) {
  const known = new Map([...old.children].filter((one) => one.id).map((one) => [one.id, one]));
  const wanted = new Set([...next.children].map((one) => one.id));
  for (const [id, one] of known) if (!wanted.has(id)) one.remove();
  let at = old.firstChild;
  for (const child of [...next.childNodes]) {
    const same = child.id ? known.get(child.id) : undefined;
    known.delete(child.id);
    while (same && at && at !== same && !at.id) {
      const gone = at;
      at = at.nextSibling;
      gone.remove();
    }
    if (same && at !== same) old.insertBefore(same, at);
    const here = same ?? (at && !at.id && !child.id ? at : null);
    if (here) {
      at = here.nextSibling;
      morph(here, child);
    } else {
      old.insertBefore(child, at);
    }
  }
  while (at) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
}

/** A part of a page that is asked for again: every so many seconds while somebody looks, or by `refresh`. */
class LiveView extends HTMLElement {
  #timer;
  #asking = false;
  #failures = 0;
  #over = false;
  #last = time();
  #look = () => (document.hidden ? clearTimeout(this.#timer) : this.refresh());

  connectedCallback() {
    this.#say(`Updated ${this.#last}`);
    if (!this.#every) return;
    document.addEventListener("visibilitychange", this.#look);
    this.#wait();
  }

  disconnectedCallback() {
    document.removeEventListener("visibilitychange", this.#look);
    clearTimeout(this.#timer);
  }

  async refresh() {
    if (this.#asking || this.#over) return;
    this.#asking = true;
    clearTimeout(this.#timer);
    try {
      const answer = await fetch(location.href, { ...ASKING, signal: AbortSignal.timeout(30_000) });
      if (answer.status === 401 || isOfProxy(answer)) return this.#end();
      if (!answer.ok) throw new Error(String(answer.status));
      const page = new DOMParser().parseFromString(await answer.text(), "text/html");
      document.title = page.title;
      const next = page.getElementById(this.id);
      if (next) morphChildren(this, document.adoptNode(next));
      this.#failures = 0;
      this.#last = time();
      this.classList.remove("old");
      this.#say(`Updated ${this.#last}`);
    } catch {
      this.#failures += 1;
      this.classList.add("old");
      this.#say(`The control plane is not responding. Updated ${this.#last}`, true);
    } finally {
      this.#asking = false;
    }
    this.#wait();
  }

  get #every() {
    return 1000 * Number(this.getAttribute("every"));
  }

  #wait() {
    clearTimeout(this.#timer);
    if (!this.#every || this.#over || document.hidden) return;
    this.#timer = setTimeout(() => this.refresh(), Math.min(LONGEST_PAUSE, this.#every * 2 ** this.#failures));
  }

  #end() {
    this.#over = true;
    this.classList.add("old");
    this.#say(`Your session has expired. Updated ${this.#last}. `, true);
    const link = document.createElement("a");
    link.href = location.href;
    link.textContent = "Sign in";
    document.getElementById("seen")?.append(link);
  }

  #say(text, aloud = false) {
    const place = document.getElementById("seen");
    if (!place) return;
    place.classList.toggle("problem", aloud);
    place.setAttribute("aria-live", aloud ? "polite" : "off");
    if (place.textContent !== text) place.textContent = text;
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
 * Ask for the proxy's session before a form is sent. If that is over the proxy answers by a redirect to another
 * site, which browsers refuse for forms of this page (form-action) without a word.
 */
const asked = new Map();
document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.method !== "post" || form.action.endsWith("/sign-in") || asked.get(form) === "sent") return;
  event.preventDefault();
  if (asked.has(form)) return;
  asked.set(form, "asking");
  let isOver = false;
  try {
    // This file is there at once. The page may take seconds to make, or be the answer to another form.
    const asking = { ...ASKING, method: "HEAD", cache: "no-store", signal: AbortSignal.timeout(5_000) };
    isOver = isOfProxy(await fetch(import.meta.url, asking));
  } catch {
    // The form itself will show what is wrong.
  }
  if (!isOver) {
    asked.set(form, "sent");
    form.requestSubmit(event.submitter);
  }
  asked.delete(form);
  if (isOver) tellToSignIn(form);
});

function tellToSignIn(form) {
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

/** `/` leads to the search of this page, or of all functions; Ctrl-K and ⌘K always to that of all functions. */
document.addEventListener("keydown", (event) => {
  const withKey = event.ctrlKey || event.metaKey;
  const isSlash = event.key === "/" && !withKey && !event.target.matches("input, textarea, select");
  if (!(isSlash || (withKey && event.key === "k")) || !document.querySelector(".top nav")) return;
  event.preventDefault();
  const search = document.querySelector(isSlash ? "input[type=search]" : "#search");
  if (search) search.focus();
  else location.assign("/console#search");
});

/** A link with a ticket signs in by itself, and leaves the history without it. */
function redeem() {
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
addEventListener("hashchange", redeem);
redeem();

customElements.define("live-view", LiveView);
customElements.define("copy-text", CopyText);
