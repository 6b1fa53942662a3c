//go:build go1.24

package wrapper

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Adapts the user's handler to the wrapper. The rules are:
//
//  1. The handler accepts the event, the context, both in either order, or nothing.
//  2. The event's data is decoded into the argument's type: map[string]any, a struct, a slice, string, any or
//     json.RawMessage. Without data the argument is the zero value, or an empty map. A []byte receives a string
//     decoded from base64, as in encoding/json, and any other value as JSON.
//  3. The CloudEvents SDK's event type receives the full event instead. So does a struct with the JSON field
//     `specversion`. If HANDLER_EVENT is `mixed` or unset, a struct with the fields `source`, `type` and `data` does too,
//     as does any json.Unmarshaler named Event. Functions older than that variable rely on this.
//  4. The handler returns a result, an error, both (the error last) or nothing.

const signatureHint = "write `func Handler(event map[string]any) (map[string]any, error)` " +
	"or `func Handler(ctx context.Context, event T) (R, error)`"

var (
	contextType     = reflect.TypeFor[context.Context]()
	errorType       = reflect.TypeFor[error]()
	mapType         = reflect.TypeFor[map[string]any]()
	unmarshalerType = reflect.TypeFor[json.Unmarshaler]()
	cloudEventType  = reflect.TypeFor[cloudEvent]()
)

// function invokes a handler in two steps. It decodes the event, which can fail with *invalidEvent or *mismatch. It
// then returns a closure that runs the handler.
type function func(*invocation) (func() (any, error), error)

// cloudEvent matches the event type of every version of the CloudEvents SDK.
type cloudEvent interface {
	json.Unmarshaler
	SpecVersion() string
	Source() string
	Type() string
}

// adaptHandler converts the user's handler to a function. mixed is settings.mixedEvent.
func adaptHandler(handler any, mixed bool) (function, error) {
	switch simple := handler.(type) {
	case func(map[string]any) (map[string]any, error):
		return adaptSimple(simple), nil
	case func(any) (map[string]any, error):
		return adaptSimple(simple), nil
	}
	value := reflect.ValueOf(handler)
	if value.Kind() != reflect.Func {
		return nil, fmt.Errorf("is a %T, not a function: %s", handler, signatureHint)
	}
	typ := value.Type()
	eventIndex, problem := eventPosition(typ)
	if problem == "" {
		problem = resultsProblem(typ)
	}
	if problem != "" {
		return nil, fmt.Errorf("%s: %s", problem, signatureHint)
	}
	decode := decodeData
	if eventIndex >= 0 && takesFullEvent(typ.In(eventIndex), mixed) {
		decode = decodeFullEvent
	}
	return func(c *invocation) (func() (any, error), error) {
		if eventIndex < 0 {
			if err := c.event.checkSyntax(); err != nil {
				return nil, err
			}
		}
		arguments := make([]reflect.Value, typ.NumIn())
		for index := range arguments {
			if index != eventIndex {
				arguments[index] = reflect.ValueOf(c)
				continue
			}
			argument := reflect.New(typ.In(eventIndex))
			if err := decode(c.event, argument.Interface()); err != nil {
				return nil, err
			}
			arguments[eventIndex] = argument.Elem()
		}
		return func() (any, error) { return splitResults(value.Call(arguments)) }, nil
	}, nil
}

// adaptSimple avoids reflection for the most common signatures.
func adaptSimple[T any](handler func(T) (map[string]any, error)) function {
	return func(c *invocation) (func() (any, error), error) {
		var data T
		err := decodeData(c.event, &data)
		return func() (any, error) { return handler(data) }, err
	}
}

// eventPosition returns the index of the event argument, or -1 if there is none.
func eventPosition(typ reflect.Type) (eventIndex int, problem string) {
	switch {
	case typ.IsVariadic():
		return 0, "is variadic"
	case typ.NumIn() == 0, typ.NumIn() == 1 && typ.In(0) == contextType:
		return -1, ""
	case typ.NumIn() == 1:
		return 0, ""
	case typ.NumIn() == 2 && typ.In(0) == contextType:
		return 1, ""
	case typ.NumIn() == 2 && typ.In(1) == contextType:
		return 0, ""
	}
	return 0, fmt.Sprintf("takes %d arguments; it must accept (event) or (context, event)", typ.NumIn())
}

func resultsProblem(typ reflect.Type) string {
	count := typ.NumOut()
	if count > 2 || (count == 2 && typ.Out(1) != errorType) {
		return fmt.Sprintf("returns %d values; it must return a result and an error, one of them, or nothing", count)
	}
	return ""
}

func splitResults(values []reflect.Value) (any, error) {
	var result any
	for _, value := range values {
		if value.Type() == errorType {
			err, _ := value.Interface().(error)
			return result, err
		}
		result = value.Interface()
	}
	return result, nil
}

func decodeData(event *event, target any) error {
	if event.content != nil {
		switch target := target.(type) {
		case *any:
			*target = event.content
			return nil
		case *string:
			*target = fmt.Sprintf("%s", event.content)
			return nil
		case *[]byte:
			*target = fmt.Appendf([]byte{}, "%s", event.content)
			return nil
		}
	}
	if plain, isBytes := target.(*[]byte); isBytes && !bytes.HasPrefix(bytes.TrimSpace(event.data), []byte(`"`)) {
		target = (*json.RawMessage)(plain)
	}
	err := unmarshalExactly(event.data, target)
	var syntax *json.SyntaxError
	switch {
	case err == nil:
	case errors.As(err, &syntax):
		return notJSON(err)
	default:
		return &mismatch{err}
	}
	if value := reflect.ValueOf(target).Elem(); !event.hasData && value.Kind() == reflect.Map && value.IsNil() {
		value.Set(reflect.MakeMap(value.Type()))
	}
	return nil
}

func decodeFullEvent(event *event, target any) error {
	if err := event.checkSyntax(); err != nil { // otherwise the data could add attributes
		return err
	}
	name := "data"
	if _, isBytes := event.content.([]byte); isBytes && isUnmarshalerEvent(reflect.TypeOf(target).Elem()) {
		name = "data_base64"
	}
	attributes, _ := json.Marshal(event.attributes) // cannot fail for strings
	document := slices.Concat(attributes[:len(attributes)-1], []byte(`,"`+name+`":`), event.data, []byte("}"))
	if err := unmarshalExactly(document, target); err != nil {
		return &mismatch{err}
	}
	return nil
}

func takesFullEvent(typ reflect.Type, mixed bool) bool {
	names := fieldNames(typ)
	return isCloudEvent(typ) || names["specversion"] ||
		mixed && (isUnmarshalerEvent(typ) || names["source"] && names["type"] && names["data"])
}

// isCloudEvent reports whether typ is the CloudEvents SDK's event type or a pointer to it.
func isCloudEvent(typ reflect.Type) bool {
	return typ.Implements(cloudEventType) || reflect.PointerTo(typ).Implements(cloudEventType)
}

// fieldNames returns the JSON names of a struct's fields, in lower case.
func fieldNames(typ reflect.Type) map[string]bool {
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct {
		return nil
	}
	names := map[string]bool{}
	for index := range typ.NumField() {
		field := typ.Field(index)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			name = field.Name
		}
		names[strings.ToLower(name)] = true
	}
	return names
}

// isUnmarshalerEvent reports whether typ is named Event and implements json.Unmarshaler.
func isUnmarshalerEvent(typ reflect.Type) bool {
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	return typ.Name() == "Event" && reflect.PointerTo(typ).Implements(unmarshalerType)
}
