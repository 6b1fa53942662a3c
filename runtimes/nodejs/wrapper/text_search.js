'use strict';
// Replaces many strings in linear time with the Aho-Corasick algorithm. No I/O.
//
// A regular expression with one alternative per string would try all of them at every position.

/** A prefix of some of the strings. Its children are made when the search first reaches it. */
class Node {
  strings = []; // the longer strings that begin with this prefix
  children = null;
  fallback = null; // the node of the longest proper suffix; null for the root, and until the search reaches it
  match = 0; // length of the longest string that the prefix ends with

  constructor(depth) {
    this.depth = depth;
  }

  /** Make the children. */
  expand() {
    this.children = new Map();
    for (const string of this.strings) {
      const character = string[this.depth];
      let child = this.children.get(character);
      if (!child) this.children.set(character, (child = new Node(this.depth + 1)));
      if (string.length === child.depth) child.match = child.depth;
      else child.strings.push(string);
    }
    this.strings = null;
    return this.children;
  }
}

/** Finds a set of strings, none of which is empty. */
class Replacer {
  #root = new Node(0);
  #replacement;

  constructor(strings, replacement) {
    this.#root.strings = [...strings];
    this.#replacement = replacement;
  }

  /** Return the text with every occurrence replaced. Occurrences that overlap are replaced as one. */
  replace(text) {
    const spans = [];
    let node = this.#root;
    for (let end = 1; end <= text.length; end++) {
      node = this.#advance(node, text[end - 1]);
      if (!node.match) continue;
      let start = end - node.match;
      while (spans.at(-1)?.end > start) start = Math.min(start, spans.pop().start);
      spans.push({ start, end });
    }
    let result = '';
    let position = 0;
    for (const { start, end } of spans) {
      result += text.slice(position, start) + this.#replacement;
      position = end;
    }
    return result + text.slice(position);
  }

  /** Return the node after one more character, and link the nodes that are reached for the first time. */
  #advance(from, character) {
    const unlinked = [];
    let target = this.#root;
    for (let node = from; node; node = node.fallback) {
      const child = (node.children ?? node.expand()).get(character);
      if (child?.fallback) {
        target = child;
        break;
      }
      if (child) unlinked.push(child);
    }
    while (unlinked.length) {
      const child = unlinked.pop();
      child.fallback = target;
      child.match ||= target.match;
      target = child;
    }
    return target;
  }
}

module.exports = { Replacer };
