package handler

import "testing"

func TestGreetsByName(t *testing.T) {
	result, err := Handler(map[string]any{"name": "Ada"})
	if err != nil || result["greeting"] != "Hello, Ada!" {
		t.Fatalf("got %v, %v", result, err)
	}
}
