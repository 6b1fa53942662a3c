// Package parser does what the event asks for: the Go third of the conformance suite's parser.
package parser

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type chosen struct {
	cause     error
	retryable bool
}

func (c chosen) Error() string   { return "chosen" }
func (c chosen) Unwrap() error   { return c.cause }
func (c chosen) Retryable() bool { return c.retryable }

// Handler does what the event asks for.
func Handler(ctx context.Context, event map[string]any) (any, error) {
	switch event["do"] {
	case "echo":
		return map[string]any{"data": event["value"]}, nil
	case "facts":
		return facts(ctx), nil
	case "attributes":
		found := map[string]any{}
		for _, name := range []string{"id", "source", "type", "subject"} {
			found[name] = ctx.Value(name)
		}
		return found, nil
	case "metadata":
		return ctx.Value("metadata"), nil
	case "validation":
		return strconv.Atoi("not a number")
	case "runtime":
		return nil, errors.New("missing")
	case "panic":
		return event["do"].(int), nil
	case "network":
		return nil, fmt.Errorf("calling out: %w", syscall.ECONNREFUSED)
	case "exhausted":
		return nil, &os.PathError{Op: "write", Path: "x", Err: syscall.ENOSPC}
	case "permission":
		return nil, os.ErrPermission
	case "read_only":
		return nil, &fs.PathError{Op: "open", Path: "seen.txt", Err: syscall.EROFS}
	case "read_only_database":
		return nil, errors.New("attempt to write a readonly database (8)")
	case "retryable":
		return nil, chosen{nil, true}
	case "permanent":
		return nil, chosen{syscall.ECONNRESET, false}
	case "exit":
		runtime.Goexit()
	case "not_json":
		return map[string]any{"value": math.NaN()}, nil
	case "nothing":
		return nil, nil
	case "repeat":
		return strings.Repeat(event["text"].(string), int(event["times"].(float64))), nil
	case "log":
		fmt.Println("printed")
		slog.WarnContext(ctx, "logged", "n", event["n"], "level", "gold", "duration_ms", 5)
		return nil, nil
	case "hold":
		fmt.Println("holding")
		for !exists(event["until"].(string)) {
			time.Sleep(25 * time.Millisecond)
		}
		if value, given := event["value"]; given {
			return value, nil
		}
		return "finished", nil
	case "late":
		time.Sleep(time.Duration(event["seconds"].(float64) * float64(time.Second)))
		return nil, nil
	case "end":
		log.Fatal("the process ends")
	case "hang":
		fmt.Println("hanging")
		for {
			if event["resting"] == true {
				time.Sleep(50 * time.Millisecond)
			}
		}
	case "die":
		return nil, syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	return nil, fmt.Errorf("%v is no action", event["do"])
}

func facts(ctx context.Context) map[string]any {
	deadline, _ := ctx.Deadline()
	return map[string]any{
		"function":    ctx.Value("function_name"),
		"namespace":   ctx.Value("function_namespace"),
		"third_party": ctx.Value("third_party_id"),
		"parser":      ctx.Value("parser_id"),
		"invocation":  ctx.Value("invocation_id"),
		"correlation": ctx.Value("correlation_id"),
		"traceparent": ctx.Value("traceparent"),
		"cold_start":  ctx.Value("cold_start"),
		"remaining":   time.Until(deadline).Seconds(),
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
