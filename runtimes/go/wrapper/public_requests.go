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

// Guards a public function: requests from outside are no events, and may need a token or a signature.
//
// Such a request has passed the gateway for another host than the function's own in the cluster. Signatures are those of
// https://www.standardwebhooks.com, as for the platform's events.

const (
	tokenForm        = `^[!-~]{16,}$`
	keyForm          = `^whsec_(?:[A-Za-z0-9+/]{4}){6,}(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$`
	toleranceSeconds = 300
)

type guard struct {
	// own is in every host that inside matches, and quicker to look for.
	own          string
	inside       *regexp.Regexp
	tokens, keys []string
}

// guardOf returns nil for a function that is not public; the error is for tokens or keys that are missing or would be guessed.
func guardOf(settings settings, getenv func(string) string) (made *guard, err error) {
	if getenv("FUNCTION_PUBLIC_URL") == "" {
		return nil, nil
	}
	made = &guard{own: strings.ToLower(settings.functionName + "." + settings.functionNamespace)}
	made.inside = regexp.MustCompile(`^(?:\w+-)?` + regexp.QuoteMeta(made.own) + `(?:\.svc(?:\.[\w.-]*)?|\.localhost)?(?::\d+)?$`)
	if made.tokens, err = secrets(getenv, "FUNCTION_TOKEN_FROM", tokenForm, "tokens of 16 characters or more"); err != nil {
		return nil, err
	}
	made.keys, err = secrets(getenv, "FUNCTION_SIGNATURE_FROM", keyForm, "whsec_ and base64 of 18 bytes or more")
	return made, err
}

// refusal returns the answer to a request by the gateway that must not go on; nil: it may.
func (g *guard) refusal(request *request) *response {
	if host := strings.ToLower(request.head.Host); g == nil || strings.Contains(host, g.own) && g.inside.MatchString(host) {
		return nil
	}
	isEvent := strings.HasPrefix(strings.ToLower(request.header.Get("Content-Type")), "application/cloudevents")
	for name := range request.header {
		isEvent = isEvent || strings.HasPrefix(name, "Ce-") || strings.HasPrefix(name, "Ce_")
	}
	if isEvent {
		return problem(http.StatusForbidden, "CloudEvents do not come by a public address; send them to the platform", "")
	}
	if len(g.tokens)+len(g.keys) == 0 || g.hasToken(request) || g.isSigned(request) {
		return nil
	}
	if len(g.tokens) == 0 {
		return problem(http.StatusUnauthorized, "sign the request as Standard Webhooks do, at most 5 minutes before", "")
	}
	answer := problem(http.StatusUnauthorized, "send a valid token, as `Authorization: Bearer`", "")
	answer.set("WWW-Authenticate", "Bearer")
	return answer
}

func (g *guard) hasToken(request *request) bool {
	scheme, shown, _ := strings.Cut(request.header.Get("Authorization"), " ")
	return strings.EqualFold(scheme, "bearer") && hasEqual(g.tokens, shown)
}

func (g *guard) isSigned(request *request) bool {
	id, at := request.header.Get("Webhook-Id"), request.header.Get("Webhook-Timestamp")
	seconds, err := strconv.ParseUint(at, 10, 63)
	if id == "" || err != nil || math.Abs(float64(time.Now().Unix())-float64(seconds)) > toleranceSeconds {
		return false
	}
	return slices.ContainsFunc(g.keys, func(text string) bool {
		key, _ := base64.StdEncoding.DecodeString(strings.TrimPrefix(text, "whsec_")) // it has keyForm
		signer := hmac.New(sha256.New, key)
		signer.Write([]byte(id + "." + at + "."))
		signer.Write(request.body)
		right := "v1," + base64.StdEncoding.EncodeToString(signer.Sum(nil))
		return hasEqual(strings.Fields(request.header.Get("Webhook-Signature")), right)
	})
}

// hasEqual takes as long however much of a text is right.
func hasEqual(texts []string, text string) bool {
	return slices.ContainsFunc(texts, func(each string) bool { return hmac.Equal([]byte(each), []byte(text)) })
}

// secrets returns the words of the variable that a setting names.
func secrets(getenv func(string) string, setting, form, allowed string) ([]string, error) {
	name := getenv(setting)
	if name == "" {
		return nil, nil
	}
	found, right := strings.Fields(getenv(name)), regexp.MustCompile(form)
	if len(found) == 0 || slices.ContainsFunc(found, func(each string) bool { return !right.MatchString(each) }) {
		return nil, fmt.Errorf("%s cannot guard the public address; allowed: %s, parted by spaces", name, allowed)
	}
	return found, nil
}
