// What the pages do where code is typed: for a new function, and for one that is there.

/** What is typed into a form is kept in this tab until it is sent: pages of the console are never cached. */
class KeptDraft extends HTMLElement {
  connectedCallback() {
    const form = this.closest("form");
    const key = `draft ${this.getAttribute("key")}`;
    const fields = () => [...form.querySelectorAll("textarea, input:not([type=hidden])")];
    const typed = () => Object.fromEntries(fields().map((one) => [one.name, one.value]));
    const begun = typed();
    const kept = JSON.parse(sessionStorage.getItem(key) ?? "{}");
    const changed = fields().filter((one) => (kept[one.name] ?? one.value) !== one.value);
    if (changed.length) {
      for (const one of changed) one.value = kept[one.name];
      this.#offer(() => {
        for (const one of fields()) {
          one.value = begun[one.name];
          one.dispatchEvent(new Event("input"));
        }
        sessionStorage.removeItem(key);
      });
    }
    form.addEventListener("input", () => sessionStorage.setItem(key, JSON.stringify(typed())));
  }

  #offer(forget) {
    const button = document.createElement("button");
    button.type = "button";
    button.className = "quiet";
    button.textContent = "Discard draft";
    button.addEventListener("click", () => {
      forget();
      this.replaceChildren();
    });
    this.className = "notice";
    this.setAttribute("role", "status");
    this.replaceChildren("Your unsaved draft was restored. ", button);
  }
}

const WORDS = `and as async await break case catch class const continue def defer elif else except export finally for from func
  function go if import in interface is lambda let new not or package raise range return struct switch throw try type var while
  with yield`.split(/\s+/).join("|");
const TEXTS = /"""[^]*?"""|'''[^]*?'''|`[^`]*`|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'/.source;
/** Longer code has no colours: they are made anew with each key. */
const LONGEST = 30_000;

/** Return code as texts and elements: comments, texts and the language's words. It is never read as HTML. */
function coloured(code, file) {
  const comment = /\.py$/.test(file) ? "#.*" : /\.([cm]?[jt]s|go)$/.test(file) ? "//.*|/\\*[^]*?\\*/" : "";
  if (!comment || code.length > LONGEST) return [];
  // `split` yields what is between matches, and then each of the three groups.
  return code.split(new RegExp(`(${comment})|(${TEXTS})|(?<![.\\w])(${WORDS})\\b`)).flatMap((part, at) => {
    if (!part || at % 4 === 0) return part ?? [];
    return Object.assign(document.createElement("span"), { className: ["comment", "text", "word"][(at % 4) - 1], textContent: part });
  });
}

/** Numbers the lines of the text area in it, which does not wrap them, and draws its code in colours. */
class NumberedLines extends HTMLElement {
  connectedCallback() {
    const text = this.querySelector("textarea");
    const [numbers, colours] = [document.createElement("pre"), document.createElement("div")];
    colours.className = "colours";
    for (const one of [numbers, colours]) one.setAttribute("aria-hidden", "true");
    const follow = () => {
      numbers.scrollTop = text.scrollTop;
      if (colours.firstChild) colours.firstChild.style.translate = `${-text.scrollLeft}px ${-text.scrollTop}px`;
    };
    const count = () => {
      const lines = text.value.split("\n").length;
      numbers.textContent = Array.from({ length: lines }, (_, at) => at + 1).join("\n");
      const code = document.createElement("div");
      code.append(...coloured(text.value, this.getAttribute("file")));
      colours.replaceChildren(...(code.firstChild ? [code] : []));
      follow();
    };
    text.addEventListener("input", count);
    text.addEventListener("scroll", follow);
    this.prepend(numbers, colours);
    count();
  }
}

customElements.define("kept-draft", KeptDraft);
customElements.define("numbered-lines", NumberedLines);
