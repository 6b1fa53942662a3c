/** Streams a build log. Lines are added as text nodes, so they are never parsed as HTML. */
class BuildLog extends HTMLElement {
  #source;
  #lastEventId = 0;
  #onVisibilityChange = () => (document.hidden ? this.#source?.close() : this.#open());

  connectedCallback() {
    document.addEventListener("visibilitychange", this.#onVisibilityChange);
    if (!document.hidden) this.#open();
  }

  disconnectedCallback() {
    document.removeEventListener("visibilitychange", this.#onVisibilityChange);
    this.#source?.close();
  }

  // Browsers allow six connections per host, so only a visible tab opens one.
  #open() {
    const lines = this.querySelector("pre");
    this.#source?.close();
    this.#source = new EventSource(this.getAttribute("src"));
    this.#source.onopen = () => this.#setStatus("Live");
    this.#source.onmessage = ({ data, lastEventId }) => {
      if (Number(lastEventId) <= this.#lastEventId) return;
      if (this.#lastEventId === 0) {
        lines.replaceChildren();
        this.#setStatus("Live");
      }
      this.#lastEventId = Number(lastEventId);
      const below = lines.scrollHeight - lines.scrollTop - lines.clientHeight;
      lines.append(`${data}\n`);
      if (below < 8) lines.scrollTop = lines.scrollHeight;
    };
    this.#source.addEventListener("waits", ({ data }) => this.#setStatus(JSON.parse(data).why));
    this.#source.addEventListener("end", ({ data }) => {
      this.#close();
      const { status } = JSON.parse(data); // The deployment can still fail after its build.
      this.#setStatus(`Finished: ${status === "succeeded" ? "image built" : status}`);
      document.querySelector("live-view")?.refresh();
    });
    this.#source.addEventListener("error", ({ data }) => {
      if (data) {
        this.#close();
        this.#setStatus(JSON.parse(data).error);
      } else if (this.#source.readyState === EventSource.CLOSED) {
        this.#close();
        this.#setStatus("The log stream is unavailable. Reload the page.");
      } else {
        this.#setStatus("Connection lost. Reconnecting…");
      }
    });
  }

  #close() {
    this.#source.close();
    document.removeEventListener("visibilitychange", this.#onVisibilityChange);
  }

  #setStatus(text) {
    this.querySelector(".log-state").textContent = text;
  }
}

customElements.define("build-log", BuildLog);
