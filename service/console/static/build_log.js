/** A build's log as it is written. Lines are text nodes: nothing in them becomes an element. */
class BuildLog extends HTMLElement {
  #source;
  #last = 0;
  #look = () => (document.hidden ? this.#source?.close() : this.#open());

  connectedCallback() {
    document.addEventListener("visibilitychange", this.#look);
    if (!document.hidden) this.#open();
  }

  disconnectedCallback() {
    document.removeEventListener("visibilitychange", this.#look);
    this.#source?.close();
  }

  // A browser has six connections for a host, so only a tab that is looked at holds one.
  #open() {
    const lines = this.querySelector("pre");
    this.#source?.close();
    this.#source = new EventSource(this.getAttribute("src"));
    this.#source.onopen = () => this.#say("Live");
    this.#source.onmessage = ({ data, lastEventId }) => {
      if (Number(lastEventId) <= this.#last) return;
      if (this.#last === 0) {
        lines.replaceChildren();
        this.#say("Live");
      }
      this.#last = Number(lastEventId);
      const below = lines.scrollHeight - lines.scrollTop - lines.clientHeight;
      lines.append(`${data}\n`);
      if (below < 8) lines.scrollTop = lines.scrollHeight;
    };
    this.#source.addEventListener("waits", ({ data }) => this.#say(JSON.parse(data).why));
    this.#source.addEventListener("end", ({ data }) => {
      this.#close();
      this.#say(`Finished: ${JSON.parse(data).status}`);
      document.querySelector("live-view")?.refresh();
    });
    this.#source.addEventListener("error", ({ data }) => {
      if (data) {
        this.#close();
        this.#say(JSON.parse(data).error);
      } else if (this.#source.readyState === EventSource.CLOSED) {
        this.#close();
        this.#say("The log stream is unavailable. Reload the page.");
      } else {
        this.#say("Connection lost. Reconnecting…");
      }
    });
  }

  #close() {
    this.#source.close();
    document.removeEventListener("visibilitychange", this.#look);
  }

  #say(text) {
    this.querySelector(".log-state").textContent = text;
  }
}

customElements.define("build-log", BuildLog);
