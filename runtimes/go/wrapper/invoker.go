//go:build go1.24

package wrapper

import (
	"context"
	"errors"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"sync/atomic"
	"time"
)

// Runs the handler in its own goroutine, with a timeout. On timeout, its context is cancelled and the client gets a
// response, but a goroutine cannot be killed. A handler that does not return shortly afterwards is stuck. The instance
// then rejects new invocations, drains the others and exits, so that stuck goroutines do not accumulate.

// stuckGracePeriod is how long a handler may run after its timeout before it counts as stuck.
const stuckGracePeriod = 500 * time.Millisecond

var errNoReturn = errors.New("the handler exited its goroutine without returning")

// outcome holds either the JSON result of an invocation or its failure.
type outcome struct {
	result   []byte
	failure  *failure
	duration time.Duration
}

// invoker runs a function with at most maxConcurrency concurrent invocations.
type invoker struct {
	timeout time.Duration
	// freeSlots holds the numbers of the unused concurrency slots.
	freeSlots chan int
	suspects  *suspects
	onStuck   func()
	// closedStreams counts the handlers that still run after the timeout has closed their event stream.
	closedStreams atomic.Int32
}

func newInvoker(settings *settings, onStuck func()) *invoker {
	slots := make(chan int, settings.maxConcurrency)
	for slot := range settings.maxConcurrency {
		slots <- slot
	}
	suspects := newSuspects(os.TempDir(), settings.maxConcurrency)
	return &invoker{timeout: settings.timeout, freeSlots: slots, suspects: suspects, onStuck: onStuck}
}

// invoke runs the handler and returns the outcome. A queued invocation does not start if its client has disconnected.
// onStuck is called if the handler never returns.
func (i *invoker) invoke(c *invocation, callHandler func() (any, error), request *request) outcome {
	arrived, hash := time.Now(), eventHash(c.event)
	if i.suspects.crashCount(hash) > 0 { // the process that crashed during the previous attempt could not report this
		failed := &failure{code: "RUNTIME_ERROR", message: "the function's process ended during this call"}
		logger("wrapper").ErrorContext(c, "the event was not handled", "error_code", failed.code, "error", failed.message)
		records.add(c, outcome{failure: failed}, nil)
	}
	defer i.suspects.isolate(hash)()
	slot, acquired, wasQueued := i.acquireSlot(c.event.deadlineAt)
	if !acquired {
		return outcome{failure: saturated(cap(i.freeSlots)), duration: time.Since(arrived)}
	}
	if wasQueued || i.suspects.hasAny() {
		if failed := abandonedFailure(c, request); failed != nil {
			i.freeSlots <- slot
			return outcome{failure: failed, duration: time.Since(arrived)}
		}
	}
	i.suspects.begin(slot, hash)
	start, limit, limitName := time.Now(), i.timeout, "spec.timeoutSeconds"
	if at := c.event.deadlineAt; !at.IsZero() && at.Sub(start) < limit {
		limit, limitName = max(0, at.Sub(start)), "the event's metadata.deadlineAt"
	}
	c.deadlineAt = start.Add(limit)
	c.timeout, c.expire = context.WithCancel(context.Background())
	finished := make(chan outcome, 1)
	go func() {
		out := outcome{}
		defer func() {
			if out.result == nil && out.failure == nil { // runtime.Goexit
				out.failure = fromError(errNoReturn)
			}
			out.duration = time.Since(start)
			i.suspects.end(slot, hash)
			i.freeSlots <- slot
			finished <- out
		}()
		// The labels identify the invocation in the stack trace of a fatal panic. Panics in goroutines that the handler
		// starts cannot be recovered.
		labels := pprof.Labels("invocation_id", c.invocationID, "event_id", c.event.attribute("id"))
		pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), labels))
		out = runHandler(callHandler)
	}()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case out := <-finished:
		return out
	case <-timer.C:
	}
	if c.exchange != nil {
		c.exchange.abort() // first, so that the application cannot respond to its cancellation
	}
	c.expire()
	go i.awaitStop(finished, c.exchange != nil && c.exchange.isEventStream())
	return outcome{failure: timedOut(limit.Seconds(), limitName), duration: time.Since(start)}
}

// awaitStop calls onStuck unless a handler that has timed out returns. That of a closed event stream may stop only at
// its next event, so such handlers may hold half of the slots.
func (i *invoker) awaitStop(finished chan outcome, isEventStream bool) {
	grace := stuckGracePeriod
	if isEventStream {
		grace = i.timeout
		i.closedStreams.Add(1)
		defer i.closedStreams.Add(-1)
	}
	select {
	case <-finished:
		return
	case <-time.After(grace):
	}
	if len(finished) == 0 && (!isEventStream || 2*int(i.closedStreams.Load()) >= cap(i.freeSlots)) {
		i.onStuck()
	} else {
		<-finished
	}
}

// abandonedFailure returns a failure if the deadline has passed or the client has disconnected, or nil otherwise.
func abandonedFailure(c *invocation, request *request) *failure {
	switch at := c.event.deadlineAt; {
	case !at.IsZero() && !at.After(time.Now()):
		return pastDeadline()
	case request.isAbandoned():
		return clientDisconnected()
	}
	return nil
}

// acquireSlot waits for a concurrency slot until the function's timeout or the event's deadline, whichever is first.
func (i *invoker) acquireSlot(eventDeadline time.Time) (slot int, acquired, wasQueued bool) {
	select {
	case slot = <-i.freeSlots:
		return slot, true, false
	default:
	}
	limit := i.timeout
	if !eventDeadline.IsZero() {
		limit = min(limit, time.Until(eventDeadline))
	}
	select {
	case slot = <-i.freeSlots:
		return slot, true, true
	case <-time.After(limit):
		return 0, false, true
	}
}

// prepare decodes the event for the handler. A panic in a custom unmarshaler fails only this invocation.
func prepare(function function, c *invocation) (callHandler func() (any, error), err error) {
	defer func() {
		if value := recover(); value != nil {
			err = asError(value)
		}
	}()
	return function(c)
}

// runHandler runs the handler and returns its JSON result or its failure. A panic fails only this invocation.
func runHandler(callHandler func() (any, error)) (out outcome) {
	defer func() {
		if value := recover(); value != nil {
			out = outcome{failure: fromError(asError(value))}
		}
	}()
	value, err := callHandler()
	if err != nil {
		return outcome{failure: fromError(err)}
	}
	if value == nil {
		return outcome{result: jsonNull}
	}
	if raw, isBytes := value.([]byte); isBytes && raw != nil {
		value = binaryResult{200, raw, true}
	}
	result, err := toWholeJSON(addressOf(value))
	if err != nil {
		return outcome{failure: resultNotJSON(err)}
	}
	return outcome{result: result}
}

func asError(value any) error {
	if reported, isReported := value.(*ProgramError); isReported { // it has the stack trace of the program
		return reported
	}
	return &panicked{value, string(debug.Stack())}
}

// Deadline returns the time at which the handler times out.
func (c *invocation) Deadline() (time.Time, bool) { return c.deadlineAt, !c.deadlineAt.IsZero() }

// Done returns a channel that is closed when the handler times out.
func (c *invocation) Done() <-chan struct{} { return c.timeout.Done() }

// Err returns context.DeadlineExceeded after the handler has timed out.
func (c *invocation) Err() error {
	if c.timeout.Err() == nil {
		return nil
	}
	return context.DeadlineExceeded
}

// AfterFunc lets package context derive contexts from this one without a goroutine for each.
func (c *invocation) AfterFunc(action func()) (stop func() bool) {
	return context.AfterFunc(c.timeout, action)
}
