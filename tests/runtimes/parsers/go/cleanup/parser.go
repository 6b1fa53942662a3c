// Package parser cleans up when it is told to end, in the way that WAITS names.
package parser

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func init() {
	if os.Getenv("WAITS") == "" { // another parser of this program runs
		return
	}
	go func() {
		for range time.Tick(time.Hour) { // has nothing to do with the end
			fmt.Println("an hour has passed")
		}
	}()
	switch os.Getenv("WAITS") {
	case "exits":
		signals := make(chan os.Signal, 1)
		signal.Notify(signals, syscall.SIGTERM)
		go func() {
			<-signals
			cleanUp()
			os.Exit(0)
		}()
	case "returns":
		ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		go func() {
			<-ctx.Done()
			cleanUp()
		}()
	case "for ever":
		ctx, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		context.AfterFunc(ctx, func() { select {} })
	}
}

func cleanUp() {
	time.Sleep(300 * time.Millisecond)
	fmt.Println("flushed")
}

// Handler returns the data.
func Handler(event any) (any, error) { return event, nil }
