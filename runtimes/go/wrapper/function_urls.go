//go:build go1.24

package wrapper

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Converts requests to AWS Lambda function URL events (version 2.0), and handler results to responses.
// With HANDLER_PAYLOAD_FORMAT=1.0, the format is that of API Gateway's REST APIs instead.
//
// https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html

const defaultRoute = "$default"

var isFormat1 = os.Getenv("HANDLER_PAYLOAD_FORMAT") == "1.0"

var errInvalidResponse = errors.New("the handler returned an invalid HTTP response: " +
	"statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string")

// isText reports whether a body is text. As on AWS, other bodies, including forms, are base64-encoded.
func isText(contentType string, body []byte) bool {
	kind, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	switch strings.TrimSpace(kind[strings.LastIndexAny(kind, "/+")+1:]) {
	case "json", "xml", "javascript", "yaml":
		return utf8.Valid(body)
	}
	return strings.HasPrefix(kind, "text/") && utf8.Valid(body)
}

// urlEvent returns the data of the event for a request.
func urlEvent(request *request, c *invocation) []byte {
	head, now := request.head, time.Now().UTC()
	headers := map[string]string{"host": head.Host}
	for name, values := range request.header {
		headers[strings.ToLower(name)] = values[0]
	}
	delete(headers, "cookie")
	prefix, _, _ := strings.Cut(head.Host, ".")
	source, _, _ := net.SplitHostPort(head.RemoteAddr)
	isEncoded := len(request.body) > 0 && !isText(headers["content-type"], request.body)
	urlRequest := map[string]any{
		"version": "2.0", "routeKey": defaultRoute, "rawPath": request.rawPath(), "rawQueryString": head.URL.RawQuery,
		"headers": headers, "isBase64Encoded": isEncoded,
		"requestContext": map[string]any{
			"accountId": "anonymous", "apiId": c.settings.functionName, "domainName": head.Host, "domainPrefix": prefix,
			"http": map[string]string{
				"method": head.Method, "path": request.path, "protocol": "HTTP/1.1",
				"sourceIp": source, "userAgent": head.UserAgent(),
			},
			"requestId": c.invocationID, "routeKey": defaultRoute, "stage": defaultRoute,
			"time": now.Format("02/Jan/2006:15:04:05 -0700"), "timeEpoch": now.UnixMilli(),
		},
	}
	var cookies []string
	for cookie := range strings.SplitSeq(head.Header.Get("Cookie"), ";") {
		if cookie = strings.TrimSpace(cookie); cookie != "" {
			cookies = append(cookies, cookie)
			urlRequest["cookies"] = cookies
		}
	}
	query := map[string]string{}
	for name, values := range head.URL.Query() {
		query[name] = strings.Join(values, ",")
		urlRequest["queryStringParameters"] = query
	}
	if isEncoded {
		urlRequest["body"] = request.body
	} else if len(request.body) > 0 {
		urlRequest["body"] = string(request.body)
	}
	if isFormat1 {
		urlRequest = toFormat1(urlRequest, headers, request)
	}
	data, _ := toJSON(urlRequest) // cannot fail for these types
	return data
}

// toFormat1 returns the event of a REST API with one proxy resource. Only a body that is not UTF-8 is encoded.
func toFormat1(format2 map[string]any, headers map[string]string, request *request) map[string]any {
	details := format2["requestContext"].(map[string]any)
	facts := details["http"].(map[string]string)
	if cookie := request.header.Get("Cookie"); cookie != "" {
		headers["cookie"] = cookie
	}
	repeatedHeaders := map[string][]string{}
	for name, value := range headers {
		repeatedHeaders[name] = []string{value}
	}
	requestContext := map[string]any{
		"httpMethod": facts["method"], "path": request.rawPath(), "protocol": facts["protocol"], "resourcePath": "/",
		"identity":    map[string]string{"sourceIp": facts["sourceIp"], "userAgent": facts["userAgent"]},
		"requestTime": details["time"], "requestTimeEpoch": details["timeEpoch"],
	}
	for _, name := range []string{"accountId", "apiId", "domainName", "domainPrefix", "requestId", "stage"} {
		requestContext[name] = details[name]
	}
	event := map[string]any{
		"version": "1.0", "resource": "/", "path": request.rawPath(), "httpMethod": facts["method"],
		"headers": headers, "multiValueHeaders": repeatedHeaders, "requestContext": requestContext,
		"queryStringParameters": nil, "multiValueQueryStringParameters": nil, "pathParameters": nil, "stageVariables": nil,
		"body": nil, "isBase64Encoded": !utf8.Valid(request.body),
	}
	if proxy := strings.TrimPrefix(request.path, "/"); proxy != "" {
		event["resource"], requestContext["resourcePath"] = "/{proxy+}", "/{proxy+}"
		event["pathParameters"] = map[string]string{"proxy": proxy}
	}
	query, lastValues := request.head.URL.Query(), map[string]string{}
	for name, values := range query {
		lastValues[name] = values[len(values)-1]
		event["queryStringParameters"], event["multiValueQueryStringParameters"] = lastValues, query
	}
	if !utf8.Valid(request.body) {
		event["body"] = request.body
	} else if len(request.body) > 0 {
		event["body"] = string(request.body)
	}
	return event
}

// writeResult sends a handler's JSON result as the response. It fails if the result is not a valid response.
func (e *exchange) writeResult(result []byte) error {
	var resp struct {
		StatusCode      int
		Headers         map[string]json.RawMessage
		Cookies         []json.RawMessage
		Body            json.RawMessage
		IsBase64Encoded bool
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(result, &fields) != nil || fields["statusCode"] == nil {
		resp.StatusCode, resp.Body = 200, result
	} else if json.Unmarshal(result, &resp) != nil || resp.StatusCode < 200 || resp.StatusCode > 599 {
		return errInvalidResponse
	} else if string(resp.Body) == "null" {
		resp.Body = nil
	}
	body := []byte(plainText(resp.Body))
	if resp.IsBase64Encoded {
		var err error
		if body, err = base64.StdEncoding.AppendDecode(nil, body); err != nil {
			return errors.New("isBase64Encoded is true, but the response body is not valid base64")
		}
	}
	e.header.Set("Content-Type", jsonData)
	e.setHeaders(resp.Headers)
	if isFormat1 && fields["statusCode"] != nil && fields["multiValueHeaders"] != nil {
		var repeated map[string]json.RawMessage
		if json.Unmarshal(fields["multiValueHeaders"], &repeated) != nil {
			return errInvalidResponse
		}
		e.setHeaders(repeated)
	}
	for _, cookie := range resp.Cookies {
		e.header.Add("Set-Cookie", plainText(cookie))
	}
	for _, name := range []string{"Connection", "Content-Length", "Keep-Alive", "Transfer-Encoding"} {
		e.header.Del(name)
	}
	for name, values := range e.header {
		if strings.ContainsAny(name+strings.Join(values, ""), "\r\n") {
			return fmt.Errorf("the response header %q contains an invalid character", name)
		}
	}
	if resp.StatusCode != http.StatusNoContent && resp.StatusCode != http.StatusNotModified {
		e.header.Set("Content-Length", strconv.Itoa(len(body)))
	}
	e.WriteHeader(resp.StatusCode)
	_ = e.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, _ = e.Write(body) // a client that has disconnected needs no response
	return nil
}

// setHeaders replaces response headers. A list becomes a repeated header.
func (e *exchange) setHeaders(headers map[string]json.RawMessage) {
	for name, value := range headers {
		var items []json.RawMessage
		if json.Unmarshal(value, &items) != nil || items == nil {
			items = []json.RawMessage{value}
		}
		e.header.Del(name)
		for _, item := range items {
			e.header.Add(name, plainText(item))
		}
	}
}

// plainText returns the value of a JSON string, or any other JSON unchanged.
func plainText(value json.RawMessage) string {
	if len(value) > 0 && value[0] == '"' {
		return jsonString(value)
	}
	return string(value)
}
