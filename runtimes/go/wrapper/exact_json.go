//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"reflect"
	"regexp"
	"strings"
)

// Decodes JSON without the changes that encoding/json makes silently.

// maxSafeInteger is the largest integer that float64 tells from its neighbours.
const maxSafeInteger = 1<<53 - 1

// escapes matches each escape of a JSON string. Its group has a surrogate that is not part of a pair.
var escapes = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f]..)|\\.`)

// unmarshalExactly is like json.Unmarshal, but an `any` gets a json.Number for an integer that float64 cannot hold.
func unmarshalExactly(data []byte, target any) error {
	if !hasLongInteger(data) {
		return errorOrReplacement(json.Unmarshal(data, target), data, target)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	err := decoder.Decode(target)
	if isUnread := len(bytes.TrimLeft(data[decoder.InputOffset():], jsonSpace)) > 0; isUnread {
		return cmp.Or(json.Unmarshal(data, new(any)), err) // it names the syntax error
	}
	if err == nil {
		err = restoreFloats(reflect.ValueOf(target))
	}
	return errorOrReplacement(err, data, target)
}

// hasLongInteger reports whether JSON may have an integer of 16 digits or more. It skips eight bytes at a time,
// unless all of them are in the range from 0x30 to 0x3f.
func hasLongInteger(data []byte) bool {
	isDigit := func(index int) bool { return index >= 0 && index < len(data) && data[index]-'0' <= 9 }
	for index := 0; index+8 <= len(data); index += 8 {
		if binary.LittleEndian.Uint64(data[index:])&0xf0f0f0f0f0f0f0f0 != 0x3030303030303030 {
			continue
		}
		start, end := index+1, index+1 // the first byte may be a colon
		for isDigit(start - 1) {
			start--
		}
		for isDigit(end) {
			end++
		}
		index = max(index, end-8)
		if end-start >= 16 && (start == 0 || strings.IndexByte(":,[- \t\r\n", data[start-1]) >= 0) {
			return true
		}
	}
	return false
}

// restoreFloats replaces each json.Number in an `any` with a float64, except large integers.
func restoreFloats(value reflect.Value) (err error) {
	if value.CanAddr() && value.Addr().Type().Implements(unmarshalerType) { // it has decoded itself
		return nil
	}
	switch value.Kind() {
	case reflect.Interface, reflect.Pointer:
		if !value.CanSet() || value.Kind() == reflect.Pointer {
			return restoreFloats(value.Elem())
		}
		if restored := restoreUntyped(value.Interface(), &err); restored != nil {
			value.Set(reflect.ValueOf(restored))
		}
	case reflect.Map:
		if value.Type() == mapType && value.CanInterface() {
			restoreUntyped(value.Interface(), &err)
			return err
		}
		item := reflect.New(value.Type().Elem()).Elem()
		for entries := value.MapRange(); err == nil && entries.Next(); {
			item.SetIterValue(entries)
			err = restoreFloats(item)
			value.SetMapIndex(entries.Key(), item)
		}
	case reflect.Slice, reflect.Array:
		for index := 0; err == nil && index < value.Len(); index++ {
			err = restoreFloats(value.Index(index))
		}
	case reflect.Struct:
		for index := 0; err == nil && index < value.NumField(); index++ {
			if isEncoded(value.Type().Field(index)) {
				err = restoreFloats(value.Field(index))
			}
		}
	}
	return err
}

// restoreUntyped is restoreFloats for the content of an `any`, where reflection would take half as long as decoding. It
// returns the float64 that replaces the value, or nil.
func restoreUntyped(value any, err *error) any {
	switch typed := value.(type) {
	case json.Number:
		float, rangeErr := typed.Float64()
		if max(float, -float) > maxSafeInteger && isInteger(string(typed)) {
			return nil
		}
		*err = cmp.Or(*err, rangeErr)
		return float
	case map[string]any:
		for key, item := range typed {
			if restored := restoreUntyped(item, err); restored != nil {
				typed[key] = restored
			}
		}
	case []any:
		for index, item := range typed {
			if restored := restoreUntyped(item, err); restored != nil {
				typed[index] = restored
			}
		}
	}
	return nil
}

// errorOrReplacement returns err, or else an error if an unpaired surrogate has become U+FFFD in the target.
func errorOrReplacement(err error, data []byte, target any) error {
	if err != nil || !bytes.Contains(data, []byte(`\ud`)) && !bytes.Contains(data, []byte(`\uD`)) {
		return err
	}
	if decoded, _ := toJSON(target); !bytes.Contains(decoded, []byte("\uFFFD")) {
		return nil
	}
	for _, match := range escapes.FindAllSubmatch(data, -1) {
		if match[1] != nil {
			return errors.New("a Go string cannot hold the unpaired surrogate " + string(match[1]) + "; use json.RawMessage")
		}
	}
	return nil
}
