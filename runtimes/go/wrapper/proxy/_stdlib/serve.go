package http

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
	"sync"
)

// ServeHTTP restores what a request loses on its way through the proxy (../forwarding.go): the client's address, the
// scheme and the invocation's context values. Only the proxy can reach the server, so its headers are trusted.
func (sh serverHandler) ServeHTTP(rw ResponseWriter, req *Request) {
	const clientHeader, valuesHeader = "Knative-Lambda-Client", "Knative-Lambda-Values"
	if client := req.Header.Get(clientHeader); client != "" {
		encoded := req.Header.Get(valuesHeader)
		req.Header.Del(clientHeader)
		req.Header.Del(valuesHeader)
		req.RemoteAddr = client
		if req.Header.Get("X-Forwarded-Proto") == "https" {
			req.TLS = &tls.ConnectionState{HandshakeComplete: true}
		}
		req.ctx = knativeLambdaContext{req.Context(), sync.OnceValue(func() (values map[string]any) {
			decoded, _ := base64.StdEncoding.DecodeString(encoded)
			_ = json.Unmarshal(decoded, &values)
			if address, isSet := values["emit"].(string); isSet {
				values["emit"] = knativeLambdaRelay(address).emit
			}
			return values
		})}
	}
	sh.serveAsReceived(rw, req)
}

type knativeLambdaContext struct {
	context.Context
	values func() map[string]any
}

func (c knativeLambdaContext) Value(key any) any {
	value := c.Context.Value(key)
	if name, isString := key.(string); isString && value == nil {
		return c.values()[name]
	}
	return value
}

// knativeLambdaRelay is the URL at which the proxy publishes the events of one request (../publishing.go).
type knativeLambdaRelay string

func (address knativeLambdaRelay) emit(eventType string, data any, attributes ...string) error {
	call := map[string]any{"type": eventType, "attributes": attributes}
	if raw, isBytes := data.([]byte); isBytes {
		call["bytes"] = append([]byte{}, raw...)
	} else if data != nil {
		call["data"] = data
	}
	body, err := json.Marshal(call)
	if err != nil {
		return knativeLambdaError{"the event " + eventType + " is not JSON-serializable: " + err.Error(), false}
	}
	client := Client{Transport: &Transport{DisableKeepAlives: true}}
	response, err := client.Post(string(address), "application/json", bytes.NewReader(body))
	if err != nil {
		return knativeLambdaError{"cannot publish " + eventType + ": " + err.Error(), true}
	}
	defer response.Body.Close()
	if response.StatusCode == StatusNoContent {
		return nil
	}
	message, _ := io.ReadAll(response.Body)
	return knativeLambdaError{strings.TrimSpace(string(message)), response.StatusCode == StatusServiceUnavailable}
}

type knativeLambdaError struct {
	message   string
	retryable bool
}

func (e knativeLambdaError) Error() string   { return e.message }
func (e knativeLambdaError) Retryable() bool { return e.retryable }
