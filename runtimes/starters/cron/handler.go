package handler

import (
	"fmt"
	"time"
)

// Handler runs on the schedule in function.yaml.
func Handler(event map[string]any) (map[string]any, error) {
	now := time.Now().UTC()
	fmt.Println("current time:", now)
	return map[string]any{"ran": now}, nil
}
