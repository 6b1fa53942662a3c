package parser

import "encoding/json"

func Handler(event map[string]any) any {
	if event["rawPath"] == "/return" {
		return json.RawMessage(event["body"].(string))
	}
	return event
}
