package parser

import (
	"context"
	"fmt"
	"log/slog"
)

type Order struct {
	Order int    `json:"order"`
	Name  string `json:"name"`
}

// Handler thanks for each order. An event may come twice, with the same ctx.Value("id").
func Handler(ctx context.Context, event Order) (map[string]any, error) {
	text := fmt.Sprintf("Thank you, %s! We have your order %d.", event.Name, event.Order)
	slog.InfoContext(ctx, text)
	return map[string]any{"text": text}, nil
}
