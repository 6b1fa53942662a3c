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
	// shortestMasked: shorter strings are parts of too many others to be looked for.
	shortestMasked = 4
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

func newMask(wanted keeping) *mask {
	made := &mask{names: map[string]bool{}, values: map[string]bool{}, shortest: math.MaxInt}
	for _, name := range wanted.Mask {
		made.names[name], made.names["data_base64"] = true, true
	}
	for _, secret := range wanted.Secrets {
		made.add(secret)
	}
	return made
}

// call masks a call in its place. With names, only JSON bodies are kept.
func (m *mask) call(told *keptCall) {
	bodies := []*any{&told.Body, &told.Answer}
	for _, request := range told.Requests {
		bodies = append(bodies, &request.Answer)
	}
	values, isJSON := make([]any, len(bodies)), make([]bool, len(bodies))
	for index, body := range bodies {
		text, _ := (*body).(string)
		values[index], isJSON[index] = parsed(text)
		m.collect(values[index], false, 0)
	}
	rewriteTexts(told, func(text, name string) string {
		m.collect(text, m.hides(name), 0)
		return text
	})
	rewriteTexts(told, func(text, name string) string { return m.apply(text, m.hides(name), 0).(string) })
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

// rewriteTexts replaces each string of a call that is no body; name is that of its field, if it has one.
func rewriteTexts(told *keptCall, rewrite func(text, name string) string) {
	if told.Subject != "" {
		told.Subject = rewrite(told.Subject, "subject")
	}
	for name, value := range told.Headers {
		told.Headers[name] = rewrite(value, strings.TrimPrefix(name, "ce-"))
	}
	if told.Error != nil {
		told.Error["message"] = rewrite(told.Error["message"], "")
	}
	for _, request := range told.Requests {
		request.URL, request.Body = rewrite(request.URL, ""), rewrite(request.Body, "")
	}
}

// hides says whether the values of a field are masked.
func (m *mask) hides(name string) bool { return m.names[strings.ToLower(name)] }

func (m *mask) add(value string) {
	if len(value) >= shortestMasked && value != maskedText {
		m.values[value], m.shortest = true, min(m.shortest, len(value))
	}
}

// collect remembers the strings of masked fields.
func (m *mask) collect(value any, hides bool, nesting int) {
	switch value := value.(type) {
	case map[string]any:
		for key, each := range value {
			m.collect(each, hides || m.hides(key), nesting)
		}
	case []any:
		for _, each := range value {
			m.collect(each, hides, nesting)
		}
	case string:
		if hides {
			m.add(value)
		} else if nesting < maxNesting && mayBeJSON(value) {
			inner, _ := parsed(value)
			m.collect(inner, false, nesting+1)
		}
	}
}

// apply returns a value masked.
func (m *mask) apply(value any, hides bool, nesting int) any {
	switch value := value.(type) {
	case map[string]any:
		made := make(map[string]any, len(value))
		for key, each := range value {
			made[key] = m.apply(each, hides || m.hides(key), nesting)
		}
		m.maskKeys(made)
		return made
	case []any:
		made := make([]any, len(value))
		for index, each := range value {
			made[index] = m.apply(each, hides, nesting)
		}
		return made
	case string:
		switch {
		case hides:
			return maskedText
		case mayBeJSON(value):
			return m.applyToJSON(value, nesting)
		}
		return m.replace(value)
	case json.Number:
		if hides {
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
	inner, isJSON := parsed(text)
	if !isJSON {
		return m.replace(text)
	}
	if hidden := m.apply(inner, false, nesting+1); !reflect.DeepEqual(hidden, inner) {
		return jsonText(hidden)
	}
	return text
}

// maskKeys masks an object's keys in their place. Keys that would collide are numbered: masked, masked-2.
func (m *mask) maskKeys(members map[string]any) {
	type member struct {
		key, base string
		value     any
	}
	var renamed []member
	for key, value := range members {
		if base := m.replace(key); base != key && !m.hides(key) {
			renamed = append(renamed, member{key, base, value})
			delete(members, key)
		}
	}
	slices.SortFunc(renamed, func(one, other member) int { return strings.Compare(one.key, other.key) })
	counts := map[string]int{}
	for _, each := range renamed {
		key := each.base
		for _, isTaken := members[key]; isTaken; _, isTaken = members[key] {
			counts[each.base]++
			key = each.base + "-" + strconv.Itoa(counts[each.base]+1)
		}
		members[key] = each.value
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
	return parameter().ReplaceAllStringFunc(text, func(found string) string {
		if name, _, _ := strings.Cut(found, "="); m.hides(strings.TrimLeft(name, "?&")) {
			return name + "=" + maskedText
		}
		return found
	})
}

func mayBeJSON(text string) bool { return strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[") }

// parsed returns the value of a JSON text, whose numbers stay as they are written.
func parsed(said string) (value any, isJSON bool) {
	decoder := json.NewDecoder(strings.NewReader(said))
	decoder.UseNumber()
	isJSON = json.Valid([]byte(said)) && decoder.Decode(&value) == nil
	return value, isJSON
}

func jsonText(value any) string {
	said, _ := toJSON(value) // it came from JSON
	return string(said)
}
