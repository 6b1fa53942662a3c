//go:build go1.24

package wrapper

import (
	"context"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"time"
)

// A function can clean up in a goroutine that waits for SIGTERM with os/signal. Go does not report such goroutines, so
// the wrapper compares stack traces to see when one wakes up and when it ends.

const (
	// spansTimeout limits how long exporting the last spans can delay shutdown.
	spansTimeout = 2 * time.Second
	// minSnapshotInterval and maxSnapshotInterval bound the backoff between stack snapshots. Most goroutines start
	// early.
	minSnapshotInterval, maxSnapshotInterval = 100 * time.Millisecond, 10 * time.Second
	// cleanupPollInterval is how often shutdown checks whether cleanup has finished.
	cleanupPollInterval = 20 * time.Millisecond
	// maxGoroutines keeps the cost of a snapshot below a millisecond.
	maxGoroutines = 1000
	// maxStartPolls limits how often the first snapshot waits a millisecond for goroutines that are still starting.
	maxStartPolls = 10
)

// takeFirstSnapshot returns where the function's goroutines wait. Call it before serving, because a signal can follow
// the first request at once.
func takeFirstSnapshot(signals <-chan os.Signal) map[string]string {
	positions := goroutinePositions()
	for poll := 0; poll < maxStartPolls && slices.ContainsFunc(slices.Collect(maps.Values(positions)), isMoving); poll++ {
		time.Sleep(time.Millisecond)
		positions = goroutinePositions()
	}
	if positions == nil || len(signals) > 0 {
		return map[string]string{}
	}
	return positions
}

// isMoving reports whether a goroutine is running or runnable. It would never be back at such a position.
func isMoving(position string) bool { return strings.HasPrefix(position, "run") }

// awaitShutdown waits for a signal and returns the last snapshot of the function's goroutines. It returns nil if the
// wrapper stops by itself.
func awaitShutdown(signals <-chan os.Signal, stop <-chan struct{}, before map[string]string) map[string]string {
	interval := minSnapshotInterval
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-signals:
			return before
		case <-stop:
			return nil
		case <-timer.C:
			if positions := goroutinePositions(); positions != nil && len(signals) == 0 {
				for number, position := range positions {
					if isMoving(position) {
						positions[number] = before[number]
					}
				}
				before = positions
			}
			interval = min(2*interval, maxSnapshotInterval)
			timer.Reset(interval)
		}
	}
}

// shutDown drains invocations, waits for the function's cleanup and returns the exit status. before is the result of
// awaitShutdown.
func shutDown(app *app, server *server, stopHandler func(context.Context), before map[string]string) int {
	log := logger("wrapper")
	app.stopAccepting()
	ctx, cancel := context.WithTimeout(context.Background(), app.settings.drain)
	defer cancel()
	drained := server.drain(ctx)
	if !drained {
		log.Error("requests were still in flight when the drain timeout expired")
	}
	app.recorder.flush()
	records.close()
	app.tracer.close(spansTimeout)
	clearHashes(app.invoker.suspects.running) // these events did not crash the process
	if stopHandler != nil {
		stopHandler(ctx)
	}
	awaitCleanup(before, ctx)
	log.Info("stopped")
	if !drained || app.stuck.Load() {
		return 1
	}
	return 0
}

// awaitCleanup waits until each of the function's goroutines has ended or is back where it was before the signal.
func awaitCleanup(before map[string]string, ctx context.Context) {
	for busy := before != nil; busy && ctx.Err() == nil; {
		time.Sleep(cleanupPollInterval)
		busy = false
		for number, position := range goroutinePositions() {
			busy = busy || before[number] != position
		}
	}
}

// goroutinePositions returns the stack positions of the function's goroutines by ID, or nil if there are too many.
func goroutinePositions() map[string]string {
	if runtime.NumGoroutine() > maxGoroutines {
		return nil
	}
	stacks := make([]byte, 64<<10)
	size := runtime.Stack(stacks, true)
	for size == len(stacks) {
		stacks = make([]byte, 2*size)
		size = runtime.Stack(stacks, true)
	}
	_, file, _, _ := runtime.Caller(0)
	wrapper := path.Dir(file) + "/"
	project := path.Dir(path.Dir(file)) + "/"
	positions := map[string]string{}
	for _, stack := range strings.Split(string(stacks[:size]), "\n\n")[1:] { // the first is the caller's
		head, rest, _ := strings.Cut(stack, "\n")
		number, state, _ := strings.Cut(strings.TrimPrefix(head, "goroutine "), " ")
		state, _, _ = strings.Cut(state, "]") // as in `[chan receive, 2 minutes]:`
		state, _, _ = strings.Cut(state, ",")
		frames, isUserCode := []string{state}, false
		for _, line := range strings.Split(rest, "\n") {
			if position, ok := strings.CutPrefix(line, "\t"); ok {
				frames = append(frames, position)
				isUserCode = isUserCode || strings.HasPrefix(position, project) && !strings.HasPrefix(position, wrapper)
			}
		}
		if isUserCode {
			positions[number] = strings.Join(frames, "\n")
		}
	}
	return positions
}
