package parser

import (
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Handler is a web application.
func Handler(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "text/plain")
	send := func(piece string) {
		io.WriteString(w, piece)
		w.(http.Flusher).Flush()
		time.Sleep(20 * time.Millisecond)
	}
	status, noStatus := strconv.Atoi(string(body) + r.URL.RawQuery)
	switch path := r.URL.Path; {
	case noStatus == nil:
		w.WriteHeader(status)
		io.WriteString(w, "so")
	case path == "/cookies":
		w.Header()["Set-Cookie"] = []string{"a=1"}
		cookie, _ := url.PathUnescape(r.URL.RawQuery)
		w.Header()["set-cookie"] = []string{cmp.Or(cookie, "b=2")}
		http.Redirect(w, r, "/there", http.StatusFound)
	case path == "/raise":
		panic("a secret")
	case path == "/endless":
		for r.Context().Err() == nil {
			send("tick\n")
		}
	case path == "/stream":
		send("one")
		send("two")
	case path == "/broken":
		send("one")
		panic("a secret")
	default:
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode([]string{r.Method, path, r.URL.RawQuery, string(body), r.Header.Get("Ce-Type")})
	}
}
