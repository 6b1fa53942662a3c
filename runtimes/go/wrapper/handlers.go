//go:build go1.24

package wrapper

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// Fitting the parser's function. The rule, in full:
//
//  1. It takes the event, the context, both in either order, or nothing.
//  2. The event's data is decoded into the argument's type, whatever it is: map[string]any, a struct, a slice, string,
//     any, json.RawMessage. An event without data leaves it zero, but for a map, which is empty. A []byte gets a text
//     decoded from base64, as encoding/json has it, and anything else as its JSON.
//  3. The CloudEvents SDK's type for events gets the whole event instead. So does a struct that has fields for `source`,
//     `type` and `data` (by JSON name), unless the data has all three itself. With HANDLER_EVENT `mixed`, or without it, it
//     always does, and so does any type named Event that decodes itself: functions from before that variable rely on it.
//  4. It returns a result, an error, both (the error last) or nothing.

const shapes = "write `func Handler(event map[string]any) (map[string]any, error)` " +
	"or `func Handler(ctx context.Context, event T) (R, error)`"

var (
	contextType     = reflect.TypeFor[context.Context]()
	errorType       = reflect.TypeFor[error]()
	mapType         = reflect.TypeFor[map[string]any]()
	unmarshalerType = reflect.TypeFor[json.Unmarshaler]()
	cloudEventType  = reflect.TypeFor[cloudEvent]()
)

// function calls a parser: the first step decodes the event and returns an *invalidEvent or *mismatch, the second,
// which it returns, runs the parser.
type function func(*call) (func() (any, error), error)

// cloudEvent is what the events of the CloudEvents SDK can do, in all of its versions.
type cloudEvent interface {
	json.Unmarshaler
	SpecVersion() string
	Source() string
	Type() string
}

// fit turns the parser's function into one that takes a call; mixed is settings.mixedEvent.
func fit(handler any, mixed bool) (function, error) {
	switch simple := handler.(type) {
	case func(map[string]any) (map[string]any, error):
		return fitSimple(simple), nil
	case func(any) (map[string]any, error):
		return fitSimple(simple), nil
	}
	value := reflect.ValueOf(handler)
	if value.Kind() != reflect.Func {
		return nil, fmt.Errorf("is a %T, not a function: %s", handler, shapes)
	}
	kind := value.Type()
	at, problem := eventPosition(kind)
	if problem == "" {
		problem = resultsProblem(kind)
	}
	if problem != "" {
		return nil, fmt.Errorf("%s: %s", problem, shapes)
	}
	decode := dataInto
	switch {
	case at < 0:
	case isCloudEvent(kind.In(at)), mixed && decodesItself(kind.In(at)), mixed && resemblesEvent(kind.In(at)):
		decode = wholeInto
	case resemblesEvent(kind.In(at)):
		decode = eitherInto
	}
	return func(c *call) (func() (any, error), error) {
		arguments := make([]reflect.Value, kind.NumIn())
		for index := range arguments {
			if index != at {
				arguments[index] = reflect.ValueOf(c)
				continue
			}
			argument := reflect.New(kind.In(at))
			if err := decode(c.event, argument.Interface()); err != nil {
				return nil, err
			}
			arguments[at] = argument.Elem()
		}
		return func() (any, error) { return results(value.Call(arguments)) }, nil
	}, nil
}

// fitSimple spares the usual forms reflection.
func fitSimple[T any](handler func(T) (map[string]any, error)) function {
	return func(c *call) (func() (any, error), error) {
		var data T
		err := dataInto(c.event, &data)
		return func() (any, error) { return handler(data) }, err
	}
}

// eventPosition returns which argument is the event, -1 if none is.
func eventPosition(kind reflect.Type) (at int, problem string) {
	switch {
	case kind.IsVariadic():
		return 0, "is variadic"
	case kind.NumIn() == 0, kind.NumIn() == 1 && kind.In(0) == contextType:
		return -1, ""
	case kind.NumIn() == 1:
		return 0, ""
	case kind.NumIn() == 2 && kind.In(0) == contextType:
		return 1, ""
	case kind.NumIn() == 2 && kind.In(1) == contextType:
		return 0, ""
	}
	return 0, fmt.Sprintf("takes %d arguments; it must accept (event) or (context, event)", kind.NumIn())
}

func resultsProblem(kind reflect.Type) string {
	count := kind.NumOut()
	if count > 2 || (count == 2 && kind.Out(1) != errorType) {
		return fmt.Sprintf("returns %d values; it must return a result and an error, one of them, or nothing", count)
	}
	return ""
}

func results(values []reflect.Value) (any, error) {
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

func dataInto(event *event, target any) error {
	if event.content != nil {
		switch target := target.(type) {
		case *any:
			*target = event.content
			return nil
		case *string:
			*target = fmt.Sprintf("%s", event.content)
			return nil
		case *[]byte:
			*target = fmt.Appendf(nil, "%s", event.content)
			return nil
		}
	}
	if plain, isBytes := target.(*[]byte); isBytes && !bytes.HasPrefix(bytes.TrimSpace(event.data), []byte(`"`)) {
		target = (*json.RawMessage)(plain)
	}
	err := json.Unmarshal(event.data, target)
	var syntax *json.SyntaxError
	switch {
	case err == nil:
	case errors.As(err, &syntax):
		return notJSON(err)
	default:
		return &mismatch{err}
	}
	if value := reflect.ValueOf(target).Elem(); value.Kind() == reflect.Map && value.IsNil() {
		value.Set(reflect.MakeMap(value.Type()))
	}
	return nil
}

// eitherInto decodes the whole event, or data that is like one.
func eitherInto(event *event, target any) error {
	var names struct{ Source, Type, Data json.RawMessage }
	if json.Unmarshal(event.data, &names) == nil && names.Source != nil && names.Type != nil && names.Data != nil {
		return dataInto(event, target)
	}
	return wholeInto(event, target)
}

func wholeInto(event *event, target any) error {
	if !json.Valid(event.data) {
		return refuse("the body is not JSON")
	}
	document := make(map[string]any, len(event.attributes)+1)
	for name, value := range event.attributes {
		document[name] = value
	}
	name := "data"
	if _, isBytes := event.content.([]byte); isBytes && decodesItself(reflect.TypeOf(target).Elem()) {
		name = "data_base64"
	}
	document[name] = event.data
	raw, err := json.Marshal(document)
	if err == nil {
		err = json.Unmarshal(raw, target)
	}
	if err != nil {
		return &mismatch{err}
	}
	return nil
}

// isCloudEvent tells the events of the CloudEvents SDK, and pointers to them.
func isCloudEvent(kind reflect.Type) bool {
	return kind.Implements(cloudEventType) || reflect.PointerTo(kind).Implements(cloudEventType)
}

func resemblesEvent(kind reflect.Type) bool {
	if kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	if kind.Kind() != reflect.Struct {
		return false
	}
	found := map[string]bool{}
	for index := range kind.NumField() {
		field := kind.Field(index)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			name = field.Name
		}
		found[strings.ToLower(name)] = true
	}
	return found["source"] && found["type"] && found["data"]
}

// decodesItself tells the events of the CloudEvents SDK, and what is like them.
func decodesItself(kind reflect.Type) bool {
	if kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	return kind.Name() == "Event" && reflect.PointerTo(kind).Implements(unmarshalerType)
}
