//go:build go1.24

package wrapper

import (
	"context"
	"os"
	"path"
	"runtime"
	"strings"
	"time"
)

// A parser may clean up by itself: a goroutine of it waits for SIGTERM with os/signal, and gets it when the wrapper does.
// Go does not report such goroutines, but stacks show that one has gone on from where it waited, and when it has ended.

const (
	// spansTimeout is how long a collector may hold up the end for the last spans.
	spansTimeout = 2 * time.Second
	// firstLook and longestLook are the times between two looks at where goroutines are: most begin early.
	firstLook, longestLook = 100 * time.Millisecond, 10 * time.Second
	// endLook is how late the end of a clean-up is noticed.
	endLook = 20 * time.Millisecond
	// mostGoroutines limits the looks to what costs less than a millisecond.
	mostGoroutines = 1000
)

// awaitEnd returns at the signal to end, with where the parser's goroutines were before; nil if it ends by itself.
func awaitEnd(signals <-chan os.Signal, stop <-chan struct{}) map[string]string {
	before, pause := map[string]string{}, firstLook
	look := time.NewTimer(0)
	defer look.Stop()
	for {
		select {
		case <-signals:
			return before
		case <-stop:
			return nil
		case <-look.C:
			if found := whereabouts(); found != nil && len(signals) == 0 {
				before = found
			}
			look.Reset(pause)
			pause = min(2*pause, longestLook)
		}
	}
}

// finish lets calls finish, and accepts no more; then it waits for the parser's own clean-up, and returns the exit status.
// before is what awaitEnd returned.
func finish(settings settings, app *app, server *server, before map[string]string) int {
	log := logger("wrapper")
	app.stopAccepting()
	limit, cancel := context.WithTimeout(context.Background(), settings.drain)
	defer cancel()
	drained := server.drain(limit)
	if !drained {
		log.Error("requests were still in flight when the drain timeout expired")
	}
	app.kept.flush()
	app.tracer.close(spansTimeout)
	forget(app.invoker.suspects.running) // they have not ended the process
	awaitCleanUp(before, limit)
	log.Info("stopped")
	if !drained || app.stuck.Load() {
		return 1
	}
	return 0
}

// awaitCleanUp returns when the parser's goroutines have ended, or are where they were before the signal.
func awaitCleanUp(before map[string]string, limit context.Context) {
	for busy := before != nil; busy && limit.Err() == nil; {
		time.Sleep(endLook)
		busy = false
		for number, place := range whereabouts() {
			busy = busy || before[number] != place
		}
	}
}

// whereabouts returns the places in the code at which the parser's own goroutines are, by their numbers; nil if there are too many.
func whereabouts() map[string]string {
	if runtime.NumGoroutine() > mostGoroutines {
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
	found := map[string]string{}
	for _, stack := range strings.Split(string(stacks[:size]), "\n\n")[1:] { // the first is the caller's
		head, rest, _ := strings.Cut(stack, "\n")
		number, state, _ := strings.Cut(strings.TrimPrefix(head, "goroutine "), " ")
		state, _, _ = strings.Cut(state, "]") // as in `[chan receive, 2 minutes]:`
		state, _, _ = strings.Cut(state, ",")
		places, isParsers := []string{state}, false
		for _, line := range strings.Split(rest, "\n") {
			if place, ok := strings.CutPrefix(line, "\t"); ok {
				places = append(places, place)
				isParsers = isParsers || strings.HasPrefix(place, project) && !strings.HasPrefix(place, wrapper)
			}
		}
		if isParsers {
			found[number] = strings.Join(places, "\n")
		}
	}
	return found
}
