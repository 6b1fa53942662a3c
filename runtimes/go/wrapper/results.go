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

// Encodes handler results as JSON, and locates values that cannot be serialized.

// maxPathDepth bounds the search in cyclic values.
const maxPathDepth = 20

// enforceSizeLimit fails a result that the Broker would reject and retry. Direct invocations have no limit.
func enforceSizeLimit(c *invocation, out outcome) outcome {
	if len(out.result) <= maxResultBytes || c.event.attribute("source") == directSource {
		return out
	}
	return outcome{failure: resultTooLarge(len(out.result)), duration: out.duration}
}

// binaryResult is the result of a handler that returns bytes.
type binaryResult struct {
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

// invalidValuePath returns the path of the part that cannot be serialized, such as `prices[2].sum`. It returns "" if
// that is the value itself.
func invalidValuePath(value any) string {
	path, current := "", reflect.ValueOf(value)
	for range maxPathDepth {
		name, child := firstInvalidChild(current)
		if name == "" {
			break
		}
		path, current = path+name, child
	}
	return strings.TrimPrefix(path, ".")
}

// firstInvalidChild returns the first child that cannot be serialized and its path segment, or "" if there is none.
func firstInvalidChild(value reflect.Value) (name string, child reflect.Value) {
	for value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		value = value.Elem()
	}
	switch value.Kind() {
	case reflect.Map:
		keys := value.MapKeys()
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		for _, key := range keys {
			if child := value.MapIndex(key); !isSerializable(child) {
				return fmt.Sprintf(".%v", key), child
			}
		}
	case reflect.Slice, reflect.Array:
		for index := range value.Len() {
			if child := value.Index(index); !isSerializable(child) {
				return fmt.Sprintf("[%d]", index), child
			}
		}
	case reflect.Struct:
		for index := range value.NumField() {
			field := value.Type().Field(index)
			tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if child := value.Field(index); field.IsExported() && tag != "-" && !isSerializable(child) {
				return "." + cmp.Or(tag, field.Name), child
			}
		}
	}
	return "", value
}

func isSerializable(value reflect.Value) bool {
	_, err := toWholeJSON(addressOrValue(value))
	return err == nil
}
