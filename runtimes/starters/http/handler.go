package handler

import (
	"cmp"
	"encoding/json"
	"net/http"
)

// Handler returns the application.
func Handler() http.Handler {
	mux := http.NewServeMux()
	// Handles GET requests, such as /?name=Ada.
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		greet(w, r.URL.Query().Get("name"))
	})
	// Handles POST requests with a JSON body, including events and `kn-lambda invoke`.
	mux.HandleFunc("POST /", func(w http.ResponseWriter, r *http.Request) {
		var sent struct{ Name string }
		if err := json.NewDecoder(r.Body).Decode(&sent); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		greet(w, sent.Name)
	})
	return mux
}

func greet(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(map[string]string{"greeting": "Hello, " + cmp.Or(name, "world") + "!"})
}
