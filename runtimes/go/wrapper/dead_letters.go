//go:build go1.24

package wrapper

import (
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
)

// Attaches a permanently rejected event to the response, because the Broker would otherwise lose it.
//
// The eventing-rabbitmq dispatcher treats such a response as a successful delivery and publishes it to the Broker. The
// Broker routes it to the dead-letter sink, which stores the event.

// originalRequest is a request that may have to be attached to the response.
type originalRequest struct {
	header http.Header
	body   []byte
}

// deadLetter returns the event as a JSON member for a permanent rejection, or nil for any other response. A 5xx is
// retried and eventually dead-lettered, and a direct caller sees the response.
func (a *originalRequest) deadLetter(status int) []byte {
	if a == nil || status < 400 || status >= 500 || len(a.body) > maxDeliveryBytes {
		return nil
	}
	if eventType := a.header.Get("Ce-Type"); eventType == "" || eventType == directType {
		return nil
	}
	event := map[string]string{"data_base64": base64.StdEncoding.EncodeToString(a.body)}
	if contentType := a.header.Get("Content-Type"); contentType != "" {
		event["datacontenttype"] = contentType
	}
	for name, values := range a.header {
		if strings.HasPrefix(name, "Ce-") {
			event[strings.ToLower(name[3:])] = unquote(values[0])
		}
	}
	text, _ := toJSON(event) // cannot fail for strings
	member := append([]byte(`,"deadLetter":{"status":`), strconv.Itoa(status)...)
	return append(append(append(member, `,"event":`...), text...), '}')
}
