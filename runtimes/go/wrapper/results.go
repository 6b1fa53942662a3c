//go:build go1.24

package wrapper

import (
	"bytes"
	"encoding/json"
)

// Encodes handler results as JSON.

// enforceSizeLimit fails a result that the Broker would reject and retry. Direct invocations have no limit.
func enforceSizeLimit(c *invocation, out outcome) outcome {
	if len(out.result) <= maxResultBytes || c.event.attribute("source") == directSource {
		return out
	}
	return outcome{failure: resultTooLarge(len(out.result)), duration: out.duration}
}

// binaryResult is the result of a handler that returns bytes.
type binaryResult struct {
	StatusCode int    `json:"statusCode"`
	Body       []byte `json:"body"`
	IsEncoded  bool   `json:"isBase64Encoded"`
}

func toJSON(value any) ([]byte, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return bytes.TrimSuffix(buffer.Bytes(), []byte("\n")), err
}
