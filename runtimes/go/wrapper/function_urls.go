//go:build go1.24

package wrapper

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
	"unicode/utf8"
)

// Requests as the events of AWS Lambda's function URLs, version 2.0, and results as their answers.
//
// https://docs.aws.amazon.com/lambda/latest/dg/urls-invocation.html

const defaultRoute = "$default"

var errNoAnswer = errors.New("the handler returned an invalid HTTP response: " +
	"statusCode must be a number from 200 to 599, headers an object, cookies a list, and body a string")

// isText says whether a body is a text; others are base64 in JSON, and so are forms, as at AWS.
func isText(contentType string, body []byte) bool {
	kind, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	switch strings.TrimSpace(kind[strings.LastIndexAny(kind, "/+")+1:]) {
	case "json", "xml", "javascript", "yaml":
		return utf8.Valid(body)
	}
	return strings.HasPrefix(kind, "text/") && utf8.Valid(body)
}

// urlEvent returns the data of the event for a request.
func urlEvent(request *request, c *call) []byte {
	head, now := request.head, time.Now().UTC()
	headers := map[string]string{"host": head.Host}
	for name, values := range head.Header {
		headers[strings.ToLower(name)] = values[0]
	}
	delete(headers, "cookie")
	prefix, _, _ := strings.Cut(head.Host, ".")
	source, _, _ := net.SplitHostPort(request.remote())
	isEncoded := len(request.body) > 0 && !isText(headers["content-type"], request.body)
	made := map[string]any{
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
			made["cookies"] = cookies
		}
	}
	query := map[string]string{}
	for name, values := range head.URL.Query() {
		query[name] = strings.Join(values, ",")
		made["queryStringParameters"] = query
	}
	if isEncoded {
		made["body"] = request.body
	} else if len(request.body) > 0 {
		made["body"] = string(request.body)
	}
	data, _ := toJSON(made) // all of it is JSON
	return data
}

// answerWith answers with a handler's result, which is JSON; the error says that it describes no answer.
func (e *exchange) answerWith(result []byte) error {
	var said struct {
		StatusCode      int
		Headers         map[string]json.RawMessage
		Cookies         []json.RawMessage
		Body            json.RawMessage
		IsBase64Encoded bool
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(result, &fields) != nil || fields["statusCode"] == nil {
		said.StatusCode, said.Body = 200, result
	} else if json.Unmarshal(result, &said) != nil || said.StatusCode < 200 || said.StatusCode > 599 {
		return errNoAnswer
	} else if string(said.Body) == "null" {
		said.Body = nil
	}
	body := []byte(plainText(said.Body))
	if said.IsBase64Encoded {
		var err error
		if body, err = base64.StdEncoding.AppendDecode(nil, body); err != nil {
			return errors.New("isBase64Encoded is true, but the response body is not valid base64")
		}
	}
	e.header.Set("Content-Type", jsonData)
	for name, value := range said.Headers {
		e.header.Set(name, plainText(value))
	}
	for _, cookie := range said.Cookies {
		e.header.Add("Set-Cookie", plainText(cookie))
	}
	e.header.Del("Content-Length")
	for name, values := range e.header {
		if strings.ContainsAny(name+strings.Join(values, ""), "\r\n") {
			return fmt.Errorf("the response header %q contains an invalid character", name)
		}
	}
	e.WriteHeader(said.StatusCode)
	e.body = body
	return e.end()
}

// plainText returns a text of JSON without its quotes, and any other value as it is.
func plainText(value json.RawMessage) string {
	if len(value) > 0 && value[0] == '"' {
		return text(value)
	}
	return string(value)
}
