//go:build go1.24

package wrapper

import (
	"cmp"
	"encoding/json"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"
)

// Removes the values of the function's secrets from errors and logs.
// runtimes/python/wrapper/secret_values.py explains the rules.

const (
	redactedMark        = "[redacted]"
	minSecretCharacters = 8
	minPieceCharacters  = 16
	jsonStringPattern   = `"[^"\\]*(?:\\.[^"\\]*)*"`
)

var (
	secretSeparators = []string{" \t\n\v\f\r,;|\"'()<>[]{}", "=&:", "/?#@."}
	urlPartPatterns  = []string{`://[^/:@]*:([^/]+)@`, `(?:http|ws)s?://[^/?,;\s]+([/?]\S+)`}
	secretSpellings  = listSecretSpellings()
	secretReplacer   = newSecretReplacer()
	jsonToken        = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(jsonStringPattern + `|(?:[-+.\w]|\[redacted\])+`)
	})
)

// redactSecrets returns a text without the values of secrets. The cost does not grow with their number.
func redactSecrets(text string) string {
	if len(secretSpellings) == 0 {
		return text
	}
	return secretReplacer.Replace(text)
}

// redactLine is like redactSecrets, but a JSON object stays one.
func redactLine(line string) string {
	redacted := redactSecrets(line)
	if redacted == line || line[0] != '{' || !json.Valid([]byte(line)) {
		return redacted
	}
	if encoded := encodeRedacted(redacted); encoded[0] == '{' {
		return encoded
	}
	return string(appendString([]byte(`{"message": `), redacted)) + "}"
}

// redactJSON is like redactSecrets for a JSON value, which stays one.
func redactJSON(encoded string) string {
	if redacted := redactSecrets(encoded); redacted != encoded {
		return encodeRedacted(redacted)
	}
	return encoded
}

// encodeRedacted returns redacted JSON with a string for each redacted number or object. If that is invalid, it returns
// the whole text as a string.
func encodeRedacted(redacted string) string {
	quoted := jsonToken().ReplaceAllStringFunc(redacted, func(token string) string {
		if token[0] != '"' && strings.Contains(token, redactedMark) {
			return `"` + token + `"`
		}
		return token
	})
	if json.Valid([]byte(quoted)) {
		return quoted
	}
	return string(appendString(nil, redacted))
}

func newSecretReplacer() *strings.Replacer {
	var pairs []string
	for _, spelling := range secretSpellings {
		pairs = append(pairs, spelling, redactedMark)
	}
	return strings.NewReplacer(pairs...)
}

// listSecretSpellings returns the forms in which errors quote the values and their parts, longest first.
func listSecretSpellings() (spellings []string) {
	for name := range strings.SplitSeq(os.Getenv("KNATIVE_LAMBDA_SECRETS"), ",") {
		for _, part := range listSecretParts(os.Getenv(name)) {
			if part = strings.TrimSpace(part); utf8.RuneCountInString(part) >= minSecretCharacters {
				quoted := strconv.Quote(part)
				spellings = append(spellings, part, quoted[1:len(quoted)-1], url.QueryEscape(part), url.PathEscape(part))
				encoded, _ := json.Marshal(part) // it escapes the & of a URL
				spellings = append(spellings, string(encoded[1:len(encoded)-1]))
			}
		}
	}
	slices.SortFunc(spellings, func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) })
	return slices.Compact(spellings)
}

// listSecretParts returns what is redacted of a value, if it is long enough.
func listSecretParts(value string) []string {
	if value == "" {
		return nil
	}
	parts, pieces := append(strings.Split(value, "\n"), value), []string{value}
	for _, quoted := range regexp.MustCompile(jsonStringPattern).FindAllString(value, -1) {
		var text string
		_ = json.Unmarshal([]byte(quoted), &text) // it stays empty if it is not JSON
		pieces = append(pieces, text)
	}
	for _, separators := range secretSeparators {
		for _, piece := range pieces {
			if strings.ContainsAny(piece, separators) {
				pieces = append(pieces, strings.FieldsFunc(piece, func(r rune) bool { return strings.ContainsRune(separators, r) })...)
			}
		}
	}
	for _, pattern := range urlPartPatterns {
		urlPart := regexp.MustCompile(pattern)
		for _, piece := range pieces {
			if match := urlPart.FindStringSubmatch(piece); match != nil {
				decoded, _ := url.PathUnescape(match[1])
				parts = append(parts, match[1], decoded)
			}
		}
	}
	isShort := func(piece string) bool { return utf8.RuneCountInString(piece) < minPieceCharacters }
	return append(parts, slices.DeleteFunc(pieces, isShort)...)
}
