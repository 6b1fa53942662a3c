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
	"unicode/utf8"
)

// Removes the values of the function's secrets from errors and logs.
// runtimes/python/wrapper/secret_values.py explains the rules.

const minSecretCharacters = 8

var secretSpellings = listSecretSpellings()

// redactSecrets returns a text without the values of secrets.
func redactSecrets(text string) string {
	for _, spelling := range secretSpellings {
		text = strings.ReplaceAll(text, spelling, "[redacted]")
	}
	return text
}

// listSecretSpellings returns the forms in which errors quote the values, longest first.
func listSecretSpellings() (spellings []string) {
	for name := range strings.SplitSeq(os.Getenv("KNATIVE_LAMBDA_SECRETS"), ",") {
		value := os.Getenv(name)
		for _, part := range slices.Concat([]string{value}, strings.Split(value, "\n"), listURLParts(value)) {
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

// listURLParts returns a URL's password, and its path with the query.
func listURLParts(value string) (parts []string) {
	if !strings.Contains(value, "://") {
		return nil
	}
	for _, pattern := range []string{`://[^/:@]*:([^/]+)@`, `^(?:http|ws)s?://[^/?]+([/?]\S+)`} {
		if match := regexp.MustCompile(pattern).FindStringSubmatch(value); match != nil {
			parts = append(parts, match[1])
		}
	}
	return parts
}
