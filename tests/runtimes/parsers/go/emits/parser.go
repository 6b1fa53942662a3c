// Package parser emits the event that its data describes. With `returns`, it returns that value instead.
package parser

import (
	"context"
	"math"
	"strings"
)

type Request struct {
	Type, Special string
	Data, Returns any
	Attributes    map[string]string
}

func Handler(ctx context.Context, request Request) (any, error) {
	if request.Returns != nil {
		return request.Returns, nil
	}
	switch request.Special {
	case "bytes":
		request.Data = []byte{0, 255}
	case "large":
		request.Data = strings.Repeat("x", 11<<20)
	case "infinite":
		request.Data = map[string]any{"total": math.Inf(1)}
	}
	var attributes []string
	for name, value := range request.Attributes {
		attributes = append(attributes, name, value)
	}
	emit := ctx.Value("emit").(func(string, any, ...string) error)
	return "emitted", emit(request.Type, request.Data, attributes...)
}
