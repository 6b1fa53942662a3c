//go:build go1.24

package wrapper

import (
	"encoding/json"
	"maps"
	"math"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Removes the values of named fields from an invocation before it is stored, as runtimes/python/wrapper/masks.py does.
// It takes linear time.

const (
	maskedText = "masked"
	// minSearchLength excludes shorter strings from the search, because they occur in too many others.
	minSearchLength = 4
	// maxNesting limits the levels of JSON inside strings. Each level doubles the escapes, so deeper strings are masked whole.
	maxNesting = 4
)

var parameter = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[?&])([\w.-]+)=([^&]*)`) })

// mask is for one invocation. It collects from every part first, and is then applied.
type mask struct {
	names, values map[string]bool
	shortest      int
	replacer      *replacer
}

func newMask(config recordingSettings) *mask {
	m := &mask{names: map[string]bool{}, values: map[string]bool{}, shortest: math.MaxInt}
	for _, name := range config.Mask {
		m.names[name], m.names["data_base64"] = true, true
	}
	for _, secret := range config.Secrets {
		m.add(secret)
	}
	return m
}

// maskInvocation masks a record in place. If field names are configured, non-JSON bodies are dropped.
func (m *mask) maskInvocation(record *invocationRecord) {
	bodies := []*any{&record.Body, &record.Response}
	for _, request := range record.Requests {
		bodies = append(bodies, &request.Response)
	}
	values, isJSON := make([]any, len(bodies)), make([]bool, len(bodies))
	for index, body := range bodies {
		text, _ := (*body).(string)
		values[index], isJSON[index] = parseJSON(text)
		m.collect(values[index], false, 0)
	}
	rewriteStrings(record, func(text, name string) string {
		m.collect(text, m.isMaskedField(name), 0)
		return text
	})
	rewriteStrings(record, func(text, name string) string { return m.apply(text, m.isMaskedField(name), 0).(string) })
	for index, body := range bodies {
		switch text, isText := (*body).(string); {
		case isJSON[index]:
			*body = jsonText(m.apply(values[index], false, 0))
		case len(m.names) > 0 && *body != "": // fields cannot be found in it
			*body = nil
		case isText:
			*body = m.replace(text)
		}
	}
}

// rewriteStrings rewrites each string of a record except its bodies. name is the string's field name, if any.
func rewriteStrings(record *invocationRecord, rewrite func(text, name string) string) {
	if record.Subject != "" {
		record.Subject = rewrite(record.Subject, "subject")
	}
	for name, value := range record.Headers {
		record.Headers[name] = rewrite(value, strings.TrimPrefix(name, "ce-"))
	}
	if record.Error != nil {
		record.Error["message"] = rewrite(record.Error["message"], "")
	}
	for _, request := range record.Requests {
		request.URL, request.Body = rewrite(request.URL, ""), rewrite(request.Body, "")
	}
}

// isMaskedField reports whether the values of a field are masked.
func (m *mask) isMaskedField(name string) bool { return m.names[strings.ToLower(name)] }

func (m *mask) add(value string) {
	if len(value) >= minSearchLength && value != maskedText {
		m.values[value], m.shortest = true, min(m.shortest, len(value))
	}
}

// collect remembers the strings of masked fields.
func (m *mask) collect(value any, isMasked bool, nesting int) {
	switch value := value.(type) {
	case map[string]any:
		for key, item := range value {
			m.collect(item, isMasked || m.isMaskedField(key), nesting)
		}
	case []any:
		for _, item := range value {
			m.collect(item, isMasked, nesting)
		}
	case string:
		if isMasked {
			m.add(value)
		} else if nesting < maxNesting && mayBeJSON(value) {
			inner, _ := parseJSON(value)
			m.collect(inner, false, nesting+1)
		}
	}
}

// apply returns a masked copy of a value.
func (m *mask) apply(value any, isMasked bool, nesting int) any {
	switch value := value.(type) {
	case map[string]any:
		masked := make(map[string]any, len(value))
		for key, item := range value {
			masked[key] = m.apply(item, isMasked || m.isMaskedField(key), nesting)
		}
		m.maskKeys(masked)
		return masked
	case []any:
		masked := make([]any, len(value))
		for index, item := range value {
			masked[index] = m.apply(item, isMasked, nesting)
		}
		return masked
	case string:
		switch {
		case isMasked:
			return maskedText
		case mayBeJSON(value):
			return m.applyToJSON(value, nesting)
		}
		return m.replace(value)
	case json.Number:
		if isMasked {
			return json.Number("0")
		}
	}
	return value
}

// applyToJSON masks a string that may hold JSON, as the `body` of a response for a gateway does.
func (m *mask) applyToJSON(text string, nesting int) string {
	if nesting == maxNesting || m.values[text] {
		return maskedText
	}
	inner, isJSON := parseJSON(text)
	if !isJSON {
		return m.replace(text)
	}
	if masked := m.apply(inner, false, nesting+1); !reflect.DeepEqual(masked, inner) {
		return jsonText(masked)
	}
	return text
}

// maskKeys masks an object's keys in place. Keys that would collide are numbered: masked, masked-2.
func (m *mask) maskKeys(members map[string]any) {
	type member struct {
		key, base string
		value     any
	}
	var renamed []member
	for key, value := range members {
		if base := m.replace(key); base != key && !m.isMaskedField(key) {
			renamed = append(renamed, member{key, base, value})
			delete(members, key)
		}
	}
	slices.SortFunc(renamed, func(a, b member) int { return strings.Compare(a.key, b.key) })
	counts := map[string]int{}
	for _, item := range renamed {
		key := item.base
		for _, isTaken := members[key]; isTaken; _, isTaken = members[key] {
			counts[item.base]++
			key = item.base + "-" + strconv.Itoa(counts[item.base]+1)
		}
		members[key] = item.value
	}
}

// replace returns a string without the collected values, and without the values of masked query parameters.
func (m *mask) replace(text string) string {
	if len(text) >= m.shortest {
		if m.replacer == nil {
			searched := maps.Clone(m.values)
			for value := range m.values {
				inQuery := url.QueryEscape(value)
				searched[inQuery], searched[strings.ReplaceAll(inQuery, "+", "%20")], searched[url.PathEscape(value)] = true, true, true
			}
			m.replacer = newReplacer(slices.Collect(maps.Keys(searched)), maskedText)
		}
		text = m.replacer.replace(text)
	}
	if !strings.Contains(text, "=") {
		return text
	}
	return parameter().ReplaceAllStringFunc(text, func(match string) string {
		if name, _, _ := strings.Cut(match, "="); m.isMaskedField(strings.TrimLeft(name, "?&")) {
			return name + "=" + maskedText
		}
		return match
	})
}

func mayBeJSON(text string) bool { return strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[") }

// parseJSON parses JSON and preserves the notation of numbers.
func parseJSON(encoded string) (value any, isJSON bool) {
	decoder := json.NewDecoder(strings.NewReader(encoded))
	decoder.UseNumber()
	isJSON = json.Valid([]byte(encoded)) && decoder.Decode(&value) == nil
	return value, isJSON
}

func jsonText(value any) string {
	encoded, _ := toJSON(value) // cannot fail for a value parsed from JSON
	return string(encoded)
}
