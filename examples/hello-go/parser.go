// Package parser is a minimal Go function. It returns a greeting and the event data.
package parser

// Handler receives the event data and returns the response body.
func Handler(event map[string]any) (map[string]any, error) {
	name, named := event["name"].(string)
	if !named {
		name = "world"
	}
	return map[string]any{"greeting": "Hello, " + name + "!", "received": event}, nil
}
