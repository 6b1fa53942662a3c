package http

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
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
