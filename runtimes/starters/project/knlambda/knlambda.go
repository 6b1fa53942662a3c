// Package knlambda has the functions of the Knative Lambda runtime. To update this file, run `kn-lambda init . --update`.
package knlambda

import (
	"context"
	"fmt"
)

// Emit publishes an event, and returns once it is stored. ctx is the context of the handler or of the HTTP request.
// attributes are alternating names and values, such as "subject", "17".
func Emit(ctx context.Context, eventType string, data any, attributes ...string) error {
	emit, ok := ctx.Value("emit").(func(string, any, ...string) error)
	if !ok {
		return fmt.Errorf("cannot publish %s: the context does not belong to an invocation; pass the handler's or the request's context", eventType)
	}
	return emit(eventType, data, attributes...)
}
