//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
)

// Rejects the losses that encoding/json accepts silently. That package skips a MarshalJSON with a pointer receiver,
// such as big.Int's, unless the value is addressable. It also writes a struct without exported fields as {}, and
// replaces bytes that are not UTF-8. The check runs none of the function's code.

// maxDepth bounds the search, because a value may be cyclic. No reader of a result accepts such a depth.
const maxDepth = 10_000

var (
	marshalerType     = reflect.TypeFor[json.Marshaler]()
	textMarshalerType = reflect.TypeFor[encoding.TextMarshaler]()
	errNotUTF8        = errors.New("a string is not UTF-8")
	errTooDeep        = errors.New("it is nested too deeply")
	// wholeTypes has the results of isWholeType.
	wholeTypes sync.Map
)

// toWholeJSON encodes a result or an event. Its error names the part that would be lost, such as `prices[2].sum`.
func toWholeJSON(value any) ([]byte, error) {
	encoded, err := toJSON(value) // first, because it rejects cycles
	hasReplacement := bytes.Contains(encoded, []byte(`\ufffd`)) || bytes.Contains(encoded, []byte("\uFFFD"))
	if err == nil && !hasReplacement && isWhole(value) {
		return encoded, nil
	}
	switch path, loss := findLoss(reflect.ValueOf(value), maxDepth); {
	case loss == nil, loss == errTooDeep:
		return encoded, cmp.Or(err, loss)
	case path == "":
		return nil, loss
	default:
		return nil, fmt.Errorf("%s: %w", strings.TrimPrefix(path, "."), loss)
	}
}

// addressOf returns a pointer to a copy of a value, if that lets encoding/json call more of its marshalers.
func addressOf(value any) any {
	if typ := reflect.TypeOf(value); typ.Kind() != reflect.Struct && typ.Kind() != reflect.Array && !needsAddress(typ) {
		return value
	}
	pointer := reflect.New(reflect.TypeOf(value))
	pointer.Elem().Set(reflect.ValueOf(value))
	return pointer.Interface()
}

// isWhole quickly recognises most values that lose nothing.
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

// isWholeType reports whether no value of a type can lose anything.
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

// findLoss returns the path of the first part that is not encoded whole, and the reason.
func findLoss(value reflect.Value, depth int) (path string, loss error) {
	switch {
	case !value.IsValid():
		return "", nil
	case depth <= 0:
		return "", errTooDeep
	case needsAddress(value.Type()) && !value.CanAddr():
		return "", fmt.Errorf("a %[1]s inside a map or an interface is not encoded; use *%[1]s", value.Type())
	case hasMarshaler(reflect.PointerTo(value.Type())):
		return "", nil
	}
	switch value.Kind() {
	case reflect.Interface, reflect.Pointer:
		return findLoss(value.Elem(), depth-1)
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			return "", errNotUTF8
		}
	case reflect.Float32, reflect.Float64:
		if number := value.Float(); math.IsNaN(number) || math.IsInf(number, 0) {
			return "", fmt.Errorf("unsupported value: %v", number)
		}
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128:
		return "", fmt.Errorf("unsupported type: %s", value.Type())
	case reflect.Slice, reflect.Array:
		for index := 0; index < value.Len() && value.Type().Elem() != reflect.TypeFor[byte](); index++ {
			if path, loss := findLoss(value.Index(index), depth-1); loss != nil {
				return fmt.Sprintf("[%d]%s", index, path), loss
			}
		}
	case reflect.Map:
		return findLossInMap(value, depth)
	case reflect.Struct:
		if !slices.ContainsFunc(reflect.VisibleFields(value.Type()), isEncodedMember) && hasHiddenContent(value) {
			return "", fmt.Errorf("%s has no exported fields", value.Type())
		}
		return findLossInFields(value, depth, nil)
	}
	return "", nil
}

// needsAddress reports whether only a pointer to a type has its preferred marshaler.
func needsAddress(typ reflect.Type) bool {
	pointer := reflect.PointerTo(typ)
	return pointer.Implements(marshalerType) && !typ.Implements(marshalerType) || hasMarshaler(pointer) && !hasMarshaler(typ)
}

func hasMarshaler(typ reflect.Type) bool {
	return typ.Implements(marshalerType) || typ.Implements(textMarshalerType)
}

func findLossInMap(value reflect.Value, depth int) (path string, loss error) {
	keys := value.MapKeys()
	slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
	for _, key := range keys {
		if key.Kind() == reflect.String && !utf8.ValidString(key.String()) {
			return "", errNotUTF8
		}
		if path, loss := findLoss(value.MapIndex(key), depth-1); loss != nil {
			return fmt.Sprintf(".%v%s", key, path), loss
		}
	}
	return "", nil
}

// findLossInFields searches a struct. If it is embedded, the names of the outer structs hide its own.
func findLossInFields(value reflect.Value, depth int, outerNames []string) (path string, loss error) {
	if depth <= 0 {
		return "", errTooDeep
	}
	names, embedded := slices.Clip(outerNames), []reflect.Value{}
	for index := range value.NumField() {
		field, child := value.Type().Field(index), value.Field(index)
		tag, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name := cmp.Or(tag, field.Name); isEncodedMember(field) && !slices.Contains(outerNames, name) {
			names = append(names, name)
			if strings.Contains(options, "omitzero") && child.IsZero() {
				continue
			}
			if path, loss := findLoss(child, depth-1); loss != nil {
				return "." + name + path, loss
			}
		} else if inner := reflect.Indirect(child); isEncoded(field) && !isEncodedMember(field) && inner.IsValid() {
			embedded = append(embedded, inner)
		}
	}
	for _, inner := range embedded {
		if path, loss := findLossInFields(inner, depth-1, names); loss != nil {
			return path, loss
		}
	}
	return "", nil
}

func isEncoded(field reflect.StructField) bool {
	return field.Tag.Get("json") != "-" && (field.IsExported() || isEmbeddedStruct(field))
}

func isEmbeddedStruct(field reflect.StructField) bool {
	typ := field.Type
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	return field.Anonymous && typ.Kind() == reflect.Struct
}

// isEncodedMember reports whether a field is encoded under a name, unlike an embedded struct.
func isEncodedMember(field reflect.StructField) bool {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return isEncoded(field) && (name != "" || !isEmbeddedStruct(field))
}

func hasHiddenContent(value reflect.Value) bool {
	for index := range value.NumField() {
		if value.Type().Field(index).Tag.Get("json") != "-" && !value.Field(index).IsZero() {
			return true
		}
	}
	return false
}
