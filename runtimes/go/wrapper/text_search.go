//go:build go1.24

package wrapper

import (
	"slices"
	"strings"
)

// Replaces many strings in linear time with the Aho-Corasick algorithm. No I/O.
//
// strings.Replacer restarts at every position, which takes quadratic time for strings with long common prefixes.

// prefixNode is a prefix of some of the strings. Its children are made when the search first reaches it.
type prefixNode struct {
	depth int
	// last is the prefix's last byte.
	last byte
	// pending are the longer strings that begin with this prefix, until the children are made.
	pending  []string
	children []*prefixNode
	// fallback is the node of the longest proper suffix; nil for the root, and until the search reaches it.
	fallback *prefixNode
	// match is the length of the longest string that the prefix ends with.
	match int
}

// expand makes the children.
func (n *prefixNode) expand() {
	for _, pattern := range n.pending {
		child := n.child(pattern[n.depth])
		if child == nil {
			child = &prefixNode{depth: n.depth + 1, last: pattern[n.depth]}
			n.children = append(n.children, child)
		}
		if len(pattern) == child.depth {
			child.match = child.depth
		} else {
			child.pending = append(child.pending, pattern)
		}
	}
	n.pending = nil
}

func (n *prefixNode) child(last byte) *prefixNode {
	for _, child := range n.children {
		if child.last == last {
			return child
		}
	}
	return nil
}

// replacer finds a set of strings, none of which is empty.
type replacer struct {
	root        *prefixNode
	replacement string
}

func newReplacer(searched []string, replacement string) *replacer {
	return &replacer{&prefixNode{pending: searched}, replacement}
}

// replace returns the text with every occurrence replaced. Occurrences that overlap are replaced as one.
func (r *replacer) replace(text string) string {
	type span struct{ start, end int }
	var spans []span
	node := r.root
	for end := 1; end <= len(text); end++ {
		if node = r.advance(node, text[end-1]); node.match == 0 {
			continue
		}
		start := end - node.match
		for len(spans) > 0 && spans[len(spans)-1].end > start {
			start, spans = min(start, spans[len(spans)-1].start), spans[:len(spans)-1]
		}
		spans = append(spans, span{start, end})
	}
	chunks, position := make([]string, 0, len(spans)+1), 0
	for _, matched := range spans {
		chunks, position = append(chunks, text[position:matched.start]), matched.end
	}
	return strings.Join(append(chunks, text[position:]), r.replacement)
}

// advance returns the node after one more byte, and links the nodes that are reached for the first time.
func (r *replacer) advance(node *prefixNode, next byte) *prefixNode {
	var unlinked []*prefixNode
	target := r.root
	for ; node != nil; node = node.fallback {
		node.expand()
		if child := node.child(next); child != nil && child.fallback != nil {
			target = child
			break
		} else if child != nil {
			unlinked = append(unlinked, child)
		}
	}
	for _, child := range slices.Backward(unlinked) {
		child.fallback, child.match = target, max(child.match, target.match)
		target = child
	}
	return target
}
