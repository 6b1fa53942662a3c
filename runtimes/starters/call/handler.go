package handler

import "fmt"

// Handler returns a greeting for the name in the event.
func Handler(event map[string]any) (map[string]any, error) {
	name, named := event["name"].(string)
	if !named {
		name = "world"
	}
	fmt.Println("greeting", name)
	return map[string]any{"greeting": "Hello, " + name + "!"}, nil
}
