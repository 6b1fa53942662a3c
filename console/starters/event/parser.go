package parser

import (
	"context"
	"fmt"
	"log/slog"
)

type Order struct {
	Order int    `json:"order"`
	Name  string `json:"name"`
	// RawPath is set in a request of the web, as from a browser.
	RawPath string `json:"rawPath"`
}

// Handler thanks for each order. An event may come twice, with the same ctx.Value("id").
func Handler(ctx context.Context, event Order) (map[string]any, error) {
	if event.RawPath != "" {
		return map[string]any{"text": "I thank for orders, which come as events."}, nil
	}
	text := fmt.Sprintf("Thank you, %s! We have your order %d.", event.Name, event.Order)
	slog.InfoContext(ctx, text)
	return map[string]any{"text": text}, nil
}
