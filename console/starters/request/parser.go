package parser

import (
	"cmp"
	"encoding/json"
	"net/http"
)

// Handler returns the application.
func Handler() http.Handler {
	mux := http.NewServeMux()
	// Answers a browser: /?name=Ada.
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		greet(w, r.URL.Query().Get("name"))
	})
	// Takes JSON. Events and `kn-lambda invoke` arrive here, too.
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
