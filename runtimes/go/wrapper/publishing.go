//go:build go1.24

package wrapper

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Implements ctx.Value("emit"), which publishes a custom event through the control plane.
// runtimes/python/wrapper/publishing.py explains the attributes, the limits and the retries.

const emitTimeout, emitConnectInterval, maxEmitErrorBytes = 10 * time.Second, time.Second, 64 << 10

var (
	emitRetryDelays       = []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 2 * time.Second}
	permanentEmitStatuses = []int{http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge}
	// emitClient has its own transport, because outgoing_requests.go and the function can replace the default one.
	emitClient = http.Client{Transport: &http.Transport{DialContext: dialControlPlane}}
)

// emitError reports that an event was not published, or that it is unknown whether it was.
type emitError struct {
	message   string
	retryable bool
}

func (e *emitError) Error() string { return e.message }

// Retryable reports whether a later attempt may succeed.
func (e *emitError) Retryable() bool { return e.retryable }

// emit publishes an event, and returns once it is stored. attributes are alternating names and values.
func (c *invocation) emit(eventType string, data any, attributes ...string) error {
	if eventType == "" {
		return &emitError{message: `the event type is ""; it must be a string such as "order.paid"`}
	}
	if len(attributes)%2 != 0 {
		return &emitError{message: fmt.Sprintf("the attribute %s of the event %s has no value", attributes[len(attributes)-1], eventType)}
	}
	fields := c.eventFields(eventType, data, attributes)
	body, err := toWholeJSON(fields)
	switch {
	case err != nil:
		reason := strings.TrimPrefix(err.Error(), "json: ")
		return &emitError{message: fmt.Sprintf("the event %s is not JSON-serializable: %s", eventType, reason)}
	case len(body) > maxEventBytes:
		const format = "the event %s is %d bytes, but at most %d are allowed; store the data and publish its location"
		return &emitError{message: fmt.Sprintf(format, eventType, len(body), maxEventBytes)}
	case os.Getenv("KNATIVE_LAMBDA_TRIAL") != "":
		return nil
	}
	return c.deliverEvent(eventType, body)
}

func (c *invocation) eventFields(eventType string, data any, attributes []string) map[string]any {
	fields := map[string]any{"id": newID(), "source": "io.knative.lambda/" + c.settings.functionName, "time": formatSeconds(time.Now()) + "Z"}
	if raw, isBytes := data.([]byte); isBytes {
		fields["datacontenttype"], fields["data_base64"] = "application/octet-stream", append([]byte{}, raw...)
	} else if data != nil {
		fields["datacontenttype"], fields["data"] = jsonData, addressOf(data)
	}
	inherited := []string{
		"correlationid", c.correlationID, "causationid", c.event.attribute("id"),
		"hops", c.event.attribute("hops"), "lambdachain", c.event.attribute("lambdachain"),
		"traceparent", c.trace.traceparent, "tracestate", c.trace.tracestate, "specversion", "1.0", "type", eventType,
	}
	for pair := range slices.Chunk(slices.Concat(attributes, inherited), 2) {
		if pair[1] != "" {
			fields[pair[0]] = pair[1]
		}
	}
	return fields
}

func (c *invocation) deliverEvent(eventType string, body []byte) error {
	prefix := "cannot publish " + eventType + ": "
	address, err := url.Parse(os.Getenv("KNATIVE_LAMBDA_RECORDS"))
	if err != nil || address.Host == "" {
		return &emitError{message: prefix + "no control plane is configured; use `kn-lambda deploy` or `kn-lambda dev`"}
	}
	address.Path = "/publish/" + c.settings.thirdPartyID + "/" + c.settings.parserID
	deadline := time.Now().Add(emitTimeout)
	ctx, cancel := context.WithDeadline(c.timeout, deadline)
	defer cancel()
	for attempt := 0; ; attempt++ {
		status, reason, retryAfter := postEvent(ctx, address.String(), body)
		if status == http.StatusAccepted {
			return nil
		}
		failure := &emitError{prefix + reason, !slices.Contains(permanentEmitStatuses, status)}
		if !failure.retryable || attempt == len(emitRetryDelays) || retryAfter >= time.Until(deadline) {
			return failure
		}
		select {
		case <-time.After(max(emitRetryDelays[attempt], retryAfter)):
		case <-ctx.Done():
			return failure
		}
	}
}

// postEvent returns the response's status, error message and Retry-After. The status is 0 without a response.
func postEvent(ctx context.Context, address string, body []byte) (int, string, time.Duration) {
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body)) // the URL was parsed
	request.Header.Set("Content-Type", structuredContentType)
	response, err := emitClient.Do(request)
	if err != nil {
		return 0, "the control plane is unavailable: " + err.Error(), 0
	}
	defer response.Body.Close()
	var document struct {
		Error   string
		Details []string
	}
	content, _ := io.ReadAll(io.LimitReader(response.Body, maxEmitErrorBytes))
	_ = json.Unmarshal(content, &document) // otherwise the response comes from a proxy
	summary := cmp.Or(document.Error, fmt.Sprintf("the control plane responded with status %d", response.StatusCode))
	seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
	return response.StatusCode, strings.Join(append([]string{summary}, document.Details...), "; "), time.Duration(seconds) * time.Second
}

// dialControlPlane starts connection attempts until one succeeds or fails, and returns its result.
func dialControlPlane(ctx context.Context, network, address string) (net.Conn, error) {
	type result struct {
		connection net.Conn
		err        error
	}
	ctx, cancel := context.WithTimeout(ctx, emitTimeout) // a transport keeps dialing after its request has ended
	defer cancel()
	results := make(chan result)
	attempt := func() {
		// A shared resolver would wait for the lookup that is already in progress.
		shared := net.DefaultResolver
		dialer := net.Dialer{Resolver: &net.Resolver{PreferGo: shared.PreferGo, Dial: shared.Dial}}
		connection, err := dialer.DialContext(ctx, network, address)
		select {
		case results <- result{connection, err}:
		case <-ctx.Done():
			if err == nil {
				connection.Close()
			}
		}
	}
	for {
		go attempt()
		select {
		case first := <-results:
			return first.connection, first.err
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(emitConnectInterval):
		}
	}
}
