//go:build go1.24

package wrapper

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Finds a member of a JSON object without decoding the object. encoding/json would scan a block twice for each
// envelope around it.

const jsonSpace = " \t\r\n"

// cutMember returns the value of a member, and the object with null in its place. The value is nil if there is no such
// member. The object is valid JSON if both results are.
func cutMember(object []byte, name string) (value json.RawMessage, rest []byte) {
	start, end := findMember(object, name)
	if value = bytes.Trim(object[start:end], jsonSpace); len(value) == 0 {
		return nil, object
	}
	return value, slices.Concat(object[:start], jsonNull, object[end:])
}

// findMember returns the range of the value of an object's last member with this name, or an empty range. It does not
// check the syntax.
func findMember(object []byte, name string) (start, end int) {
	if !bytes.HasPrefix(bytes.TrimLeft(object, jsonSpace), []byte("{")) {
		return 0, 0
	}
	var lastString []byte
	depth, valueStart := 0, 0
	for index := 0; index < len(object); index++ {
		switch character := object[index]; character {
		case '"':
			lastString = object[index:skipString(object, index+1)]
			index += len(lastString) - 1
		case '{', '[':
			depth++
		case ':':
			if depth == 1 && isString(lastString, name) {
				valueStart = index + 1
			}
		case ',', '}', ']':
			if depth == 1 && valueStart > 0 {
				start, end, valueStart = valueStart, index, 0
			}
			if character != ',' {
				depth--
			}
		}
	}
	return start, end
}

// skipString returns the index after the quote that closes a string.
func skipString(text []byte, index int) int {
	for {
		length := bytes.IndexByte(text[index:], '"')
		if length < 0 {
			return len(text)
		}
		backslashes := length - len(bytes.TrimRight(text[index:index+length], `\`))
		if index += length + 1; backslashes%2 == 0 {
			return index
		}
	}
}

// isString reports whether a JSON string has this value.
func isString(quoted []byte, value string) bool {
	if bytes.IndexByte(quoted, '\\') >= 0 {
		return jsonString(quoted) == value
	}
	return string(quoted) == `"`+value+`"`
}
