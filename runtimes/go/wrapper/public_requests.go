//go:build go1.24

package wrapper

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Admits or rejects each request on its headers, before the body is read.
//
// Requests by a public address are never events, and may need a token or a signature. Signatures are those of
// https://www.standardwebhooks.com, as for the platform's events.

const (
	tokenPattern     = `^[!-~]{16,}$`
	keyPattern       = `^whsec_(?:[A-Za-z0-9+/]{4}){6,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$`
	toleranceSeconds = 300
	unknownHost      = "this function does not serve this host; list your own domains in FUNCTION_EXTRA_HOSTS"
)

var methodOverrides = []string{"X-Http-Method", "X-Http-Method-Override", "X-Method-Override"}

type guard struct {
	origins origins
	isWeb   bool
	// isApplication is true if the handler is a web application, which handles CORS preflights itself.
	isApplication bool
	tokens, keys  []string
	clients       clients
}

// newGuard fails for tokens or keys that are missing or easy to guess.
func newGuard(settings settings, getenv func(string) string, isApplication bool) (g *guard, err error) {
	g = &guard{origins: newOrigins(settings, getenv), isWeb: settings.web, isApplication: isApplication}
	g.clients = newClients(getenv)
	if g.tokens, err = readSecrets(getenv, "FUNCTION_TOKEN_FROM", tokenPattern, "tokens of at least 16 characters"); err != nil {
		return nil, err
	}
	g.keys, err = readSecrets(getenv, "FUNCTION_SIGNATURE_FROM", keyPattern, "whsec_ followed by at least 18 bytes in base64")
	return g, err
}

// admit sets the conditions on which a request is served and returns nil, or returns the response that ends it.
func (g *guard) admit(request *request) *response {
	header, from := request.header, g.origins.classify(request)
	request.admitted.sharedDomain = g.origins.sharedDomain
	g.clients.identify(request, from == internalOrigin)
	isDirect := from == internalOrigin && header["X-Forwarded-For"] == nil
	switch path := request.path; {
	case from == unknownOrigin:
		return errorResponse(http.StatusForbidden, unknownHost, "")
	case g.isWeb && !isDirect && strings.HasPrefix(path, reservedPrefix+"/") && path != reservedPrefix+"/":
		// Not 404, which the control plane would mistake for a response from the gateway.
		return errorResponse(http.StatusForbidden, "paths under "+reservedPrefix+"/ are reserved for the platform and not served through the gateway", "")
	case from == internalOrigin:
		return nil
	case !g.isWeb && isHealthOrMetrics(path):
		return errorResponse(http.StatusForbidden, "health and metrics endpoints are not available on a public URL", "")
	case hasEventHeaders(header):
		return errorResponse(http.StatusForbidden, "CloudEvents are not accepted on a public URL; send them to the platform", "")
	}
	if original := header[originalHost]; original != nil { // the application must not see the cluster-local host either
		request.head.Host = original[0]
	}
	return g.authenticate(request)
}

func (g *guard) authenticate(request *request) *response {
	header := request.header
	switch {
	case len(g.tokens)+len(g.keys) == 0 || g.hasToken(header):
		return nil
	case isPreflight(request) && g.isApplication:
		request.admitted.isPreflight = true
		return nil
	case isPreflight(request):
		return allowPreflight(header)
	}
	if signatures := offeredSignatures(header); len(g.keys) > 0 && len(signatures) > 0 {
		request.admitted.verify = func(body []byte) *response { return g.verify(header, signatures, body) }
		return nil
	}
	return g.unauthorized()
}

func (g *guard) unauthorized() *response {
	resp := errorResponse(http.StatusUnauthorized, "send a valid Standard Webhooks signature that is at most 5 minutes old", "")
	if len(g.tokens) > 0 {
		resp = errorResponse(http.StatusUnauthorized, "send a valid token in the `Authorization: Bearer` header", "")
		resp.set("WWW-Authenticate", "Bearer")
	}
	resp.set("Access-Control-Allow-Origin", "*") // without it, a web page sees only a network error
	return resp
}

func (g *guard) hasToken(header http.Header) bool {
	scheme, token, _ := strings.Cut(header.Get("Authorization"), " ")
	return strings.EqualFold(scheme, "bearer") && hasEqual(g.tokens, token)
}

// verify returns the rejection of a body that none of the signatures is valid for.
func (g *guard) verify(header http.Header, signatures []string, body []byte) *response {
	for _, text := range g.keys {
		// Already validated against keyPattern.
		key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "whsec_"))
		signer := hmac.New(sha256.New, key)
		signer.Write([]byte(header.Get("Webhook-Id") + "." + header.Get("Webhook-Timestamp") + "."))
		signer.Write(body)
		if hasEqual(signatures, "v1,"+base64.StdEncoding.EncodeToString(signer.Sum(nil))) {
			return nil
		}
	}
	return g.unauthorized()
}

func hasEventHeaders(header http.Header) bool {
	for name := range header {
		if strings.HasPrefix(name, "Ce-") || strings.HasPrefix(name, "Ce_") {
			return true
		}
	}
	return strings.HasPrefix(strings.ToLower(header.Get("Content-Type")), "application/cloudevents")
}

// offeredSignatures returns the signatures that may be valid, as far as the headers show.
func offeredSignatures(header http.Header) []string {
	seconds, err := strconv.ParseUint(header.Get("Webhook-Timestamp"), 10, 63)
	if header.Get("Webhook-Id") == "" || err != nil || math.Abs(float64(time.Now().Unix())-float64(seconds)) > toleranceSeconds {
		return nil
	}
	return slices.DeleteFunc(strings.Fields(header.Get("Webhook-Signature")), func(signature string) bool {
		encoded, isKnownVersion := strings.CutPrefix(signature, "v1,")
		digest, err := base64.StdEncoding.DecodeString(encoded)
		return !isKnownVersion || err != nil || len(digest) != sha256.Size
	})
}

func isPreflight(request *request) bool {
	head, header := request.head, request.header
	return head.Method == http.MethodOptions && head.ContentLength == 0 &&
		header.Get("Origin") != "" && header.Get("Access-Control-Request-Method") != "" &&
		!slices.ContainsFunc(methodOverrides, func(name string) bool { return header[name] != nil })
}

// allowPreflight responds to a preflight without running the handler, which may ignore the method. This grants nothing:
// the next request still needs a token, and its response needs the handler's CORS headers.
func allowPreflight(header http.Header) *response {
	resp := &response{status: http.StatusOK}
	resp.set("Access-Control-Allow-Origin", "*")
	resp.set("Access-Control-Allow-Methods", header.Get("Access-Control-Request-Method"))
	resp.set("Access-Control-Allow-Headers", header.Get("Access-Control-Request-Headers"))
	return resp
}

// hasEqual reports whether text is among the candidates, using constant-time comparisons.
func hasEqual(candidates []string, text string) bool {
	return slices.ContainsFunc(candidates, func(candidate string) bool { return hmac.Equal([]byte(candidate), []byte(text)) })
}

// readSecrets returns the space-separated secrets in the variable that a setting names.
func readSecrets(getenv func(string) string, setting, pattern, allowed string) ([]string, error) {
	name := getenv(setting)
	if name == "" {
		return nil, nil
	}
	values, matcher := strings.Fields(getenv(name)), regexp.MustCompile(pattern)
	if len(values) == 0 || slices.ContainsFunc(values, func(candidate string) bool { return !matcher.MatchString(candidate) }) {
		return nil, fmt.Errorf("%s is not a valid secret for the public URL; expected %s, separated by spaces", name, allowed)
	}
	return values, nil
}
