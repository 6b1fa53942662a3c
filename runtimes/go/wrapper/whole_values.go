//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"unicode/utf8"
)

// Encodes a function's values without the losses that encoding/json accepts silently. That package skips a MarshalJSON
// with a pointer receiver, such as big.Int's, unless the value is addressable. It also writes a struct without exported
// fields as {}, and replaces bytes that are not UTF-8.

var (
	marshalerType     = reflect.TypeFor[json.Marshaler]()
	textMarshalerType = reflect.TypeFor[encoding.TextMarshaler]()
	errNotUTF8        = errors.New("a string is not UTF-8")
	// wholeTypes has the results of isWholeType.
	wholeTypes sync.Map
)

// toWholeJSON encodes a result or an event, or reports that it would lose content.
func toWholeJSON(value any) ([]byte, error) {
	encoded, err := toJSON(value) // first, because it rejects cycles
	hasReplacement := bytes.Contains(encoded, []byte(`\ufffd`)) || bytes.Contains(encoded, []byte("\uFFFD"))
	if err != nil || !hasReplacement && isWhole(value) {
		return encoded, err
	}
	substitute, err := substituteOf(reflect.ValueOf(value))
	if err != nil || substitute == nil {
		return encoded, err
	}
	return toJSON(substitute)
}

// isWhole quickly recognises most values that need no substitute.
func isWhole(value any) bool {
	switch typed := value.(type) {
	case nil, bool, string, int, float64:
	case []any:
		for _, item := range typed {
			if !isWhole(item) {
				return false
			}
		}
	case map[string]any:
		for _, item := range typed {
			if !isWhole(item) {
				return false
			}
		}
	default:
		return isWholeType(reflect.TypeOf(value))
	}
	return true
}

// isWholeType reports whether no value of a type needs a substitute.
func isWholeType(typ reflect.Type) (isWhole bool) {
	if known, isKnown := wholeTypes.Load(typ); isKnown {
		return known.(bool)
	}
	wholeTypes.Store(typ, false) // for a type that contains itself
	defer func() { wholeTypes.Store(typ, isWhole) }()
	switch kind := typ.Kind(); {
	case kind == reflect.Interface || needsAddress(typ):
		return false
	case hasMarshaler(typ):
		return true
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		return isWholeType(typ.Elem())
	case kind == reflect.Struct:
		isWhole = typ.NumField() == 0
		for index := range typ.NumField() {
			if field := typ.Field(index); isEncoded(field) {
				if isWhole = isWholeType(field.Type); !isWhole {
					break
				}
			}
		}
		return isWhole
	}
	return true
}

// substituteOf returns what to encode in place of a value, or nil if the value is encoded whole.
func substituteOf(value reflect.Value) (any, error) {
	if kind := value.Kind(); kind == reflect.Invalid || (kind == reflect.Pointer || kind == reflect.Interface) && value.IsNil() {
		return nil, nil
	}
	switch typ := value.Type(); {
	case needsAddress(typ) && !value.CanAddr() && value.CanInterface():
		pointer := reflect.New(typ)
		pointer.Elem().Set(value)
		return pointer.Interface(), nil
	case hasMarshaler(reflect.PointerTo(typ)):
		return nil, nil
	}
	switch value.Kind() {
	case reflect.Interface, reflect.Pointer:
		return substituteOf(value.Elem())
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			return nil, errNotUTF8
		}
	case reflect.Slice, reflect.Array:
		return substituteOfList(value)
	case reflect.Map:
		return substituteOfMap(value)
	case reflect.Struct:
		return substituteOfStruct(value)
	}
	return nil, nil
}

// needsAddress reports whether only a pointer to a type has its preferred marshaler.
func needsAddress(typ reflect.Type) bool {
	pointer := reflect.PointerTo(typ)
	return pointer.Implements(marshalerType) && !typ.Implements(marshalerType) || hasMarshaler(pointer) && !hasMarshaler(typ)
}

func hasMarshaler(typ reflect.Type) bool {
	return typ.Implements(marshalerType) || typ.Implements(textMarshalerType)
}

func substituteOfList(list reflect.Value) (any, error) {
	if list.Type().Elem() == reflect.TypeFor[byte]() {
		return nil, nil
	}
	var items []any
	for index := range list.Len() {
		substitute, err := substituteOf(list.Index(index))
		if err != nil {
			return nil, err
		}
		if substitute != nil && items == nil {
			items = make([]any, list.Len())
			for other := range items {
				items[other] = addressOrValue(list.Index(other))
			}
		}
		if substitute != nil {
			items[index] = substitute
		}
	}
	if items == nil {
		return nil, nil
	}
	return items, nil
}

func substituteOfMap(original reflect.Value) (any, error) {
	var copied reflect.Value
	for entries := original.MapRange(); entries.Next(); {
		key := entries.Key()
		if key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
			return nil, errNotUTF8
		}
		substitute, err := substituteOf(entries.Value())
		if err != nil {
			return nil, err
		}
		if substitute != nil && !copied.IsValid() {
			copied = reflect.MakeMap(reflect.MapOf(key.Type(), reflect.TypeFor[any]()))
			for otherKey, item := range original.Seq2() {
				copied.SetMapIndex(otherKey, item)
			}
		}
		if substitute != nil {
			copied.SetMapIndex(key, reflect.ValueOf(substitute))
		}
	}
	if !copied.IsValid() {
		return nil, nil
	}
	return copied.Interface(), nil
}

// substituteOfStruct replaces members of the encoded struct, so that encoding/json still applies the tags.
func substituteOfStruct(value reflect.Value) (any, error) {
	fields := encodedFields(value)
	if len(fields) == 0 && hasHiddenContent(value) {
		return nil, fmt.Errorf("%s has no exported fields", value.Type())
	}
	var members map[string]json.RawMessage
	for name, field := range fields {
		substitute, err := substituteOf(field)
		if err == nil && substitute != nil && members == nil {
			encoded, _ := toJSON(addressOrValue(value)) // it was encoded as part of the whole value
			err = json.Unmarshal(encoded, &members)
		}
		if err == nil && substitute != nil && members[name] != nil {
			members[name], err = toJSON(substitute)
		}
		if err != nil {
			return nil, err
		}
	}
	if members == nil {
		return nil, nil
	}
	return members, nil
}

// encodedFields returns a struct's fields by their JSON names, including those of embedded structs.
func encodedFields(value reflect.Value) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for index := range value.NumField() {
		field, inner := value.Type().Field(index), reflect.Indirect(value.Field(index))
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case !isEncoded(field):
		case field.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			for innerName, innerField := range encodedFields(inner) {
				if !fields[innerName].IsValid() {
					fields[innerName] = innerField
				}
			}
		default:
			fields[cmp.Or(name, field.Name)] = value.Field(index)
		}
	}
	return fields
}

func isEncoded(field reflect.StructField) bool {
	typ := field.Type
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	return field.Tag.Get("json") != "-" && (field.IsExported() || field.Anonymous && typ.Kind() == reflect.Struct)
}

func hasHiddenContent(value reflect.Value) bool {
	for index := range value.NumField() {
		if value.Type().Field(index).Tag.Get("json") != "-" && !value.Field(index).IsZero() {
			return true
		}
	}
	return false
}

func addressOrValue(value reflect.Value) any {
	if value.CanAddr() {
		return value.Addr().Interface()
	}
	return value.Interface()
}
