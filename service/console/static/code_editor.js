// The code editor on the pages that create and edit a function.

/**
 * Saves a form's draft in this tab until it is deployed, because console pages are never cached. A draft has only the
 * edited fields, and a field with `data-variant` has a value for each variant. Once it is sent, it is restored only if its
 * event is among those in the attribute `undecided`.
 */
class SavedDraft extends HTMLElement {
  connectedCallback() {
    const form = this.closest("form");
    const { base, name } = form.elements;
    const key = `draft ${this.getAttribute("key")}`;
    const load = () => {
      const stored = JSON.parse(sessionStorage.getItem(key));
      const isOpen = stored && (!stored.sentAs || JSON.parse(this.getAttribute("undecided")).includes(stored.sentAs));
      return isOpen ? stored : { values: {} };
    };
    const keyOf = (field) => `${field.name} ${field.dataset.variant ?? ""}`;
    const draft = load();
    const fields = [...form.querySelectorAll("textarea, input:not([type=hidden])")];
    const changed = fields.filter((field) => (draft.values[keyOf(field)] ?? field.value) !== field.value);
    if (changed.length) {
      // The control plane compares it with the current code, in case someone else has deployed since.
      const currentBase = base?.value;
      if (base) base.value = draft.base;
      for (const field of changed) {
        field.value = draft.values[keyOf(field)];
        field.closest("details")?.setAttribute("open", "");
      }
      this.#offerDiscard(draft.sentAs, () => {
        if (base) base.value = currentBase;
        for (const field of fields) {
          field.value = field.defaultValue;
          field.dispatchEvent(new Event("input"));
        }
        sessionStorage.removeItem(key);
      });
    }
    form.addEventListener("input", ({ target }) => {
      const values = { ...load().values, [keyOf(target)]: target.value };
      sessionStorage.setItem(key, JSON.stringify({ of: name?.value.trim() ?? this.getAttribute("key"), base: base?.value, values }));
    });
  }

  #offerDiscard(isSent, discard) {
    const button = document.createElement("button");
    button.type = "button";
    button.className = "quiet";
    button.textContent = "Discard draft";
    button.addEventListener("click", () => {
      discard();
      this.replaceChildren();
    });
    this.className = "notice";
    this.setAttribute("role", "status");
    this.replaceChildren(isSent ? "Your change has not been approved, so its draft was restored. " : "Your unsaved draft was restored. ", button);
  }
}

const KEYWORDS = `and as async await break case catch class const continue def defer elif else except export finally for from func
  function go if import in interface is lambda let new not or package raise range return struct switch throw try type var while
  with yield`.split(/\s+/).join("|");
const STRING_LITERALS = /"""[^]*?"""|'''[^]*?'''|`[^`]*`|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'/.source;
/** Longer code is not highlighted, because highlighting runs on every keystroke. */
const MAX_HIGHLIGHT_LENGTH = 30_000;

/** Split code into strings and elements for comments, string literals and keywords. It is never parsed as HTML. */
function highlight(code, file) {
  const comment = /\.py$/.test(file) ? "#.*" : /\.([cm]?[jt]s|go)$/.test(file) ? "//.*|/\\*[^]*?\\*/" : "";
  if (!comment || code.length > MAX_HIGHLIGHT_LENGTH) return [];
  // `split` yields what is between matches, and then each of the three groups.
  return code.split(new RegExp(`(${comment})|(${STRING_LITERALS})|(?<![.\\w])(${KEYWORDS})\\b`)).flatMap((part, at) => {
    if (!part || at % 4 === 0) return part ?? [];
    return Object.assign(document.createElement("span"), { className: ["comment", "text", "word"][(at % 4) - 1], textContent: part });
  });
}

/** Adds line numbers and syntax highlighting to the textarea inside it, which must not wrap lines. */
class NumberedLines extends HTMLElement {
  connectedCallback() {
    const textarea = this.querySelector("textarea");
    const [numbers, colours] = [document.createElement("pre"), document.createElement("div")];
    colours.className = "colours";
    for (const overlay of [numbers, colours]) overlay.setAttribute("aria-hidden", "true");
    const syncScroll = () => {
      numbers.scrollTop = textarea.scrollTop;
      if (colours.firstChild) colours.firstChild.style.translate = `${-textarea.scrollLeft}px ${-textarea.scrollTop}px`;
    };
    const render = () => {
      const lines = textarea.value.split("\n").length;
      numbers.textContent = Array.from({ length: lines }, (_, at) => at + 1).join("\n");
      const code = document.createElement("div");
      code.append(...highlight(textarea.value, this.getAttribute("file")));
      colours.replaceChildren(...(code.firstChild ? [code] : []));
      syncScroll();
    };
    textarea.addEventListener("input", render);
    textarea.addEventListener("scroll", syncScroll);
    this.prepend(numbers, colours);
    render();
  }
}

customElements.define("kept-draft", SavedDraft);
customElements.define("numbered-lines", NumberedLines);
