"""Replaces many strings in linear time, using the Aho-Corasick algorithm.

A regular expression with one alternative for each string would try all of them at every position.
"""

from collections.abc import Collection


class _Node:
    """A prefix of some of the strings. Its children are created when the search first reaches it."""

    __slots__ = ("children", "depth", "fallback", "match", "strings")

    def __init__(self, depth: int) -> None:
        self.depth = depth
        self.strings: list[str] = []
        """The longer strings that begin with this prefix."""
        self.children: dict[str, _Node] | None = None
        self.fallback: _Node | None = None
        """The node of the longest proper suffix.

        None for the root, and until the search reaches this node.
        """
        self.match = 0
        """Length of the longest string that the prefix ends with."""

    def expand(self) -> "dict[str, _Node]":
        """Create the children."""
        self.children = children = dict[str, _Node]()
        for string in self.strings:
            character = string[self.depth]
            child = children.get(character) or children.setdefault(character, _Node(self.depth + 1))
            if len(string) == child.depth:
                child.match = child.depth
            else:
                child.strings.append(string)
        self.strings.clear()
        return children


class Replacer:
    """Replaces every occurrence of a set of non-empty strings."""

    def __init__(self, strings: Collection[str], replacement: str) -> None:
        self._replacement = replacement
        self._root = _Node(0)
        self._root.strings = list(strings)
        self._initials = self._root.expand()

    def replace(self, text: str) -> str:
        """Return the text with every occurrence replaced. Occurrences that overlap are replaced as one."""
        spans: list[tuple[int, int]] = []
        node = root = self._root
        for end, character in enumerate(text, 1):
            if node is root and character not in self._initials:
                continue
            node = self._advance(node, character)
            if node.match:
                start = end - node.match
                while spans and spans[-1][1] > start:
                    start = min(start, spans.pop()[0])
                spans.append((start, end))
        pieces, position = [], 0
        for start, end in spans:
            pieces.append(text[position:start])
            position = end
        return self._replacement.join([*pieces, text[position:]])

    def _advance(self, node: _Node | None, character: str) -> _Node:
        """Return the node after one more character, and link the nodes that are newly reached."""
        unlinked, target = [], self._root
        while node is not None:
            children = node.expand() if node.children is None else node.children
            if child := children.get(character):
                if child.fallback:
                    target = child
                    break
                unlinked.append(child)
            node = node.fallback
        for child in reversed(unlinked):
            child.fallback, child.match = target, child.match or target.match
            target = child
        return target
