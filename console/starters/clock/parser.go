package parser

import (
	"fmt"
	"time"
)

// Handler runs whenever its schedule says so.
func Handler(event map[string]any) (map[string]any, error) {
	now := time.Now().UTC()
	fmt.Println("it is", now)
	return map[string]any{"ran": now}, nil
}
