/** Offers the payloads of earlier invocations. They are stored until the tab is closed. */
class SentPayloads extends HTMLElement {
  connectedCallback() {
    const form = this.closest("form");
    form.addEventListener("submit", () => this.#save(form.elements.payload.value));
    const sent = this.#sent.filter((text) => text !== form.elements.payload.value);
    if (!sent.length) return;
    this.append("Recent payloads: ");
    for (const text of sent) {
      const button = document.createElement("button");
      button.type = "button";
      button.className = "quiet";
      button.textContent = text.slice(0, 200); // A block would take seconds to lay out.
      button.addEventListener("click", () => {
        this.#save(form.elements.payload.value);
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

  #save(text) {
    if (!text.trim()) return;
    const payloads = [text, ...this.#sent.filter((payload) => payload !== text)].slice(0, 5);
    try {
      sessionStorage.setItem(this.#key, JSON.stringify(payloads));
    } catch {
      // A payload that exceeds the storage quota can still be sent.
    }
  }
}

customElements.define("sent-payloads", SentPayloads);
