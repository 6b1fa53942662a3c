package handler

import "testing"

func TestReturnsCurrentTime(t *testing.T) {
	result, err := Handler(nil)
	if err != nil || result["ran"] == nil {
		t.Fatalf("got %v, %v", result, err)
	}
}
