package handler

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestGreetsByName(t *testing.T) {
	response := httptest.NewRecorder()
	Handler().ServeHTTP(response, httptest.NewRequest("GET", "/?name=Ada", nil))
	if !strings.Contains(response.Body.String(), "Hello, Ada!") {
		t.Fatalf("got %s", response.Body)
	}
}
