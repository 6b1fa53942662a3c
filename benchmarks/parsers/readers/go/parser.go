// Package parser returns one amount of a block, and ignores the rest.
package parser

// Handler returns the value of the first transaction.
func Handler(block map[string]any) any {
	return block["transactions"].([]any)[0].(map[string]any)["value"]
}
