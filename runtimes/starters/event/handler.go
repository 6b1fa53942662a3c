package handler

import (
	"context"
	"fmt"
	"log/slog"
)

type Order struct {
	Order int    `json:"order"`
	Name  string `json:"name"`
	// RawPath is set for HTTP requests, for example from a browser.
	RawPath string `json:"rawPath"`
}

// Handler confirms an order. An event can be delivered twice, with the same ctx.Value("id").
func Handler(ctx context.Context, event Order) (map[string]any, error) {
	if event.RawPath != "" {
		return map[string]any{"text": "This function handles order.created events."}, nil
	}
	text := fmt.Sprintf("Thank you, %s! We have your order %d.", event.Name, event.Order)
	slog.InfoContext(ctx, text)
	return map[string]any{"text": text}, nil
}
