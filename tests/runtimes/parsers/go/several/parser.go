// Package parser is the one that the variable PARSER names: to link each would take half a second.
package parser

import (
	"os"

	actions "example.com/conformance/actions"
	cleanup "example.com/conformance/cleanup"
	emits "example.com/conformance/emits"
	failures "example.com/conformance/failures"
	kinds "example.com/conformance/kinds"
	later "example.com/conformance/later"
	optional "example.com/conformance/optional"
	url "example.com/conformance/url"
	whole "example.com/conformance/whole"
)

// Handler is one of theirs.
var Handler = map[string]any{
	"actions": actions.Handler, "failures": failures.Handler, "kinds": kinds.Handler, "later": later.Parse,
	"cleanup": cleanup.Handler, "optional": optional.Handler, "url": url.Handler, "whole": whole.Handler,
	"emits": emits.Handler,
}[os.Getenv("PARSER")]
