//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Results of handlers to JSON, or the place of what has no JSON form in them.

const (
	// maxResultBytes is the longest result of an event: the Broker takes 8 MiB, including the fields about the call.
	maxResultBytes = 8<<20 - 16<<10
	// maxPlaceDepth bounds the search in values that hold themselves.
	maxPlaceDepth = 20
)

// deliverable refuses a result that the Broker would refuse, and then ask for again; direct calls have none.
func deliverable(c *call, made outcome) outcome {
	if len(made.result) <= maxResultBytes || c.event.attribute("source") == directSource {
		return made
	}
	return outcome{failure: tooLong(len(made.result)), duration: made.duration}
}

// encoded is the result of a handler that returns bytes.
type encoded struct {
	StatusCode int    `json:"statusCode"`
	Body       []byte `json:"body"`
	IsEncoded  bool   `json:"isBase64Encoded"`
}

func toJSON(value any) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n")), err
}

// misfit returns the place of what has no JSON form in a value that has none, such as `prices[2].sum`; empty if it is
// the value itself.
func misfit(value any) string {
	place, found := "", reflect.ValueOf(value)
	for range maxPlaceDepth {
		name, part := misfitIn(found)
		if name == "" {
			break
		}
		place, found = place+name, part
	}
	return strings.TrimPrefix(place, ".")
}

// misfitIn returns the first part of a value that has no JSON form, and how it is reached; an empty name if none has.
func misfitIn(value reflect.Value) (name string, part reflect.Value) {
	for value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	switch value.Kind() {
	case reflect.Map:
		keys := value.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		for _, key := range keys {
			if part := value.MapIndex(key); !fits(part) {
				return fmt.Sprintf(".%v", key), part
			}
		}
	case reflect.Slice, reflect.Array:
		for index := range value.Len() {
			if part := value.Index(index); !fits(part) {
				return fmt.Sprintf("[%d]", index), part
			}
		}
	case reflect.Struct:
		for index := range value.NumField() {
			field := value.Type().Field(index)
			tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if part := value.Field(index); field.IsExported() && tag != "-" && !fits(part) {
				return "." + cmp.Or(tag, field.Name), part
			}
		}
	}
	return "", value
}

func fits(value reflect.Value) bool {
	_, err := json.Marshal(value.Interface())
	return err == nil
}
