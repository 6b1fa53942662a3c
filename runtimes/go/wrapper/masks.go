//go:build go1.24

package wrapper

import (
	"encoding/json"
	"maps"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Takes the values of named fields out of a call before it is kept, as runtimes/python/wrapper/masks.py does.

const (
	maskedText = "masked"
	// shortestMasked: shorter texts are parts of too many others to be looked for.
	shortestMasked = 4
)

var parameter = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[?&])([\w.-]+)=([^&]*)`) })

// mask is for one call.
type mask struct{ names, texts map[string]bool }

func newMask(wanted keeping) *mask {
	made := &mask{map[string]bool{}, map[string]bool{}}
	for _, name := range wanted.Mask {
		made.names[name], made.names["data_base64"] = true, true
	}
	for _, secret := range wanted.Secrets {
		made.texts[secret] = true
	}
	return made
}

// call masks a call in its place. With names, only JSON is kept of bodies.
func (m *mask) call(told *keptCall) {
	for range 2 { // the first time finds the texts
		if told.Subject != "" {
			told.Subject = m.named(told.Subject, "subject")
		}
		for name, value := range told.Headers {
			told.Headers[name] = m.named(value, strings.TrimPrefix(name, "ce-"))
		}
		if told.Error != nil {
			told.Error["message"] = m.text(told.Error["message"])
		}
		for _, request := range told.Requests {
			request.URL, request.Body, request.Answer = m.text(request.URL), m.text(request.Body), m.body(request.Answer)
		}
		told.Body, told.Answer = m.body(told.Body), m.body(told.Answer)
	}
}

// body returns a body masked; nil for one in which no field can be found.
func (m *mask) body(content any) any {
	said, isText := content.(string)
	switch value, isJSON := parsed(said); {
	case isJSON:
		return jsonText(m.of(value, false))
	case len(m.names) > 0 && content != "":
		return nil
	case isText:
		return m.text(said)
	}
	return content
}

func (m *mask) named(value, name string) string {
	return m.of(value, m.names[strings.ToLower(name)]).(string)
}

func (m *mask) of(value any, hides bool) any {
	switch value := value.(type) {
	case map[string]any:
		made := make(map[string]any, len(value))
		for key, each := range value {
			made[key] = m.of(each, hides || m.names[strings.ToLower(key)])
		}
		return made
	case []any:
		made := make([]any, len(value))
		for index, each := range value {
			made[index] = m.of(each, hides)
		}
		return made
	case string:
		if !hides {
			return m.text(value)
		}
		m.texts[value] = true
		return maskedText
	case json.Number:
		if hides {
			return json.Number("0")
		}
	}
	return value
}

func (m *mask) text(said string) string {
	if strings.HasPrefix(said, "{") || strings.HasPrefix(said, "[") {
		if inner, isJSON := parsed(said); isJSON {
			if hidden := m.of(inner, false); !reflect.DeepEqual(hidden, inner) {
				return jsonText(hidden)
			}
			return said
		}
	}
	for _, each := range slices.SortedFunc(maps.Keys(m.texts), func(one, other string) int { return len(other) - len(one) }) {
		if len(each) >= shortestMasked {
			said = strings.NewReplacer(each, maskedText, url.QueryEscape(each), maskedText, url.PathEscape(each), maskedText).Replace(said)
		}
	}
	return parameter().ReplaceAllStringFunc(said, func(found string) string {
		name, _, _ := strings.Cut(found, "=")
		if m.names[strings.ToLower(strings.TrimLeft(name, "?&"))] {
			return name + "=" + maskedText
		}
		return found
	})
}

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
