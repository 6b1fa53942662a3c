// Package parser reads optional fields that have the names of an event's attributes.
package parser

type event struct {
	Source  *string `json:"source"`
	Type    *string `json:"type"`
	Subject *string `json:"subject"`
	Data    any     `json:"data"`
}

// Handler gives them back.
func Handler(received event) event { return received }
