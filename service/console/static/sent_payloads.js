/** Offers the payloads that a function was called with before; they are kept for as long as the tab is there. */
class SentPayloads extends HTMLElement {
  connectedCallback() {
    const form = this.closest("form");
    form.addEventListener("submit", () => this.#keep(form.elements.payload.value));
    const sent = this.#sent.filter((text) => text !== form.elements.payload.value);
    if (!sent.length) return;
    this.append("Recent payloads: ");
    for (const text of sent) {
      const button = document.createElement("button");
      button.type = "button";
      button.className = "quiet";
      button.textContent = text;
      button.addEventListener("click", () => {
        this.#keep(form.elements.payload.value);
        form.elements.payload.value = text;
        form.elements.payload.focus();
      });
      this.append(button);
    }
  }

  get #key() {
    return `payloads of ${this.getAttribute("of")}`;
  }

  get #sent() {
    return JSON.parse(sessionStorage.getItem(this.#key) ?? "[]");
  }

  #keep(text) {
    if (!text.trim()) return;
    const kept = [text, ...this.#sent.filter((one) => one !== text)].slice(0, 5);
    try {
      sessionStorage.setItem(this.#key, JSON.stringify(kept));
    } catch {
      // A payload that the browser has no room for can still be sent.
    }
  }
}

customElements.define("sent-payloads", SentPayloads);
