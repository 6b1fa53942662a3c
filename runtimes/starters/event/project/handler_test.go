package handler

import "testing"

func TestConfirmsOrder(t *testing.T) {
	result, err := Handler(t.Context(), Order{Order: 17, Name: "Ada"})
	if err != nil || result["text"] != "Thank you, Ada! We have your order 17." {
		t.Fatalf("got %v, %v", result, err)
	}
}
