//go:build go1.24

package wrapper

import (
	"container/list"
	"context"
	"errors"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"
)

// Runs the handler with a timeout, on the goroutine of its connection. On timeout, its context is cancelled and the
// client gets a response, but a goroutine cannot be killed. A handler that does not return shortly afterwards is stuck.
// The instance then rejects new invocations, drains the others and exits, so that stuck goroutines do not accumulate.

// stuckGracePeriod is how long a handler may run after its timeout before it counts as stuck.
const stuckGracePeriod = 500 * time.Millisecond

// shortWait is how long an invocation may be queued without a check that its client is still connected.
const shortWait = time.Millisecond

var errNoReturn = errors.New("the handler exited its goroutine without returning")

// outcome holds either the JSON result of an invocation or its failure.
type outcome struct {
	result   []byte
	failure  *failure
	duration time.Duration
}

// invoker runs a function with at most maxConcurrency concurrent invocations.
type invoker struct {
	timeout   time.Duration
	deadlines *deadlines
	// freeSlots holds the numbers of the unused concurrency slots.
	freeSlots chan int
	suspects  *suspects
	onStuck   func()
}

func newInvoker(settings *settings, onStuck func()) *invoker {
	slots := make(chan int, settings.maxConcurrency)
	for slot := range settings.maxConcurrency {
		slots <- slot
	}
	suspects := newSuspects(os.TempDir(), settings.maxConcurrency)
	return &invoker{settings.timeout, newDeadlines(settings.timeout), slots, suspects, onStuck}
}

// invoke runs the handler and returns the outcome. A queued invocation does not start if its client has disconnected.
// If the outcome is decided before the handler returns, another goroutine passes it to respondEarly and inTime is
// false. onStuck is called if the handler never returns.
func (i *invoker) invoke(
	c *invocation, callHandler func() (any, error), peer *connection, respondEarly func(outcome),
) (out outcome, inTime bool) {
	arrived, hash := time.Now(), eventHash(c.event)
	if i.suspects.crashCount(hash) > 0 { // the process that crashed during the previous attempt could not log this
		logger("wrapper").ErrorContext(c, "the event was not handled",
			"error_code", "RUNTIME_ERROR", "error", "the function's process ended during this call")
	}
	defer i.suspects.isolate(hash)()
	slot, acquired := i.acquireSlot(c.event.deadlineAt)
	if !acquired {
		return outcome{failure: saturated(cap(i.freeSlots)), duration: time.Since(arrived)}, true
	}
	if waited := time.Since(arrived); waited > shortWait {
		if failed := abandonedFailure(c, peer); failed != nil {
			i.freeSlots <- slot
			return outcome{failure: failed, duration: waited}, true
		}
	}
	i.suspects.begin(slot, hash)
	var reported, ended atomic.Bool
	start := time.Now()
	c.deadline = i.deadlines.add(start, c.event.deadlineAt, func(expired *deadline) {
		if reported.Swap(true) {
			return
		}
		expired.cancel()
		time.AfterFunc(stuckGracePeriod, func() {
			if !ended.Load() {
				i.onStuck()
			}
		})
		respondEarly(outcome{failure: i.timedOut(expired, start), duration: time.Since(start)})
	})
	defer func() {
		ended.Store(true)
		i.deadlines.remove(c.deadline)
		i.suspects.end(slot, hash)
		i.freeSlots <- slot
		if !reported.Swap(true) { // runtime.Goexit: invoke does not return
			respondEarly(outcome{failure: fromError(errNoReturn), duration: time.Since(start)})
		}
	}()
	// The labels identify the invocation in the stack trace of a fatal panic. Panics in goroutines that the handler
	// starts cannot be recovered.
	labels := pprof.Labels("invocation_id", c.invocationID, "event_id", c.event.attribute("id"))
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), labels))
	out = runHandler(callHandler)
	out.duration = time.Since(start)
	return out, !reported.Swap(true)
}

// abandonedFailure returns a failure if the deadline has passed or the client has disconnected, or nil otherwise.
func abandonedFailure(c *invocation, peer *connection) *failure {
	switch at := c.event.deadlineAt; {
	case !at.IsZero() && !at.After(time.Now()):
		return pastDeadline()
	case peer.isDisconnected():
		return clientDisconnected()
	}
	return nil
}

func (i *invoker) timedOut(expired *deadline, start time.Time) *failure {
	if expired.timer == nil {
		return timedOut(i.timeout.Seconds(), "spec.timeoutSeconds")
	}
	return timedOut(max(0, expired.at.Sub(start).Seconds()), "the event's metadata.deadlineAt")
}

// acquireSlot waits for a concurrency slot until the function's timeout or the event's deadline, whichever is first.
func (i *invoker) acquireSlot(eventDeadline time.Time) (slot int, acquired bool) {
	select {
	case slot = <-i.freeSlots:
		return slot, true
	default:
	}
	limit := i.timeout
	if !eventDeadline.IsZero() {
		limit = min(limit, time.Until(eventDeadline))
	}
	select {
	case slot = <-i.freeSlots:
		return slot, true
	case <-time.After(limit):
		return 0, false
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
	result, err := toJSON(value)
	if err != nil {
		return outcome{failure: resultNotJSON(invalidValuePath(value), err)}
	}
	return outcome{result: result}
}

func asError(value any) error {
	return &panicked{value, string(debug.Stack())}
}

// deadlines cancels the contexts of invocations that time out. It uses one goroutine, because a timer per invocation
// wakes the runtime's poller and doubles the cost of a small invocation. All invocations have the same timeout, so they
// expire in start order, and the goroutine can sleep for a full timeout when none is pending.
type deadlines struct {
	timeout time.Duration
	lock    sync.Mutex
	pending list.List
}

// deadline is the deadline of one invocation.
type deadline struct {
	at      time.Time
	element *list.Element
	ctx     context.Context
	cancel  func()
	// onExpired runs in a new goroutine at the deadline. It calls cancel, which cancels ctx.
	onExpired func(*deadline)
	// timer is set only if the event has an earlier deadline. Such deadlines are rare and unordered.
	timer *time.Timer
}

func newDeadlines(timeout time.Duration) *deadlines {
	tracker := &deadlines{timeout: timeout}
	go tracker.watch()
	return tracker
}

// add starts an invocation's timeout. A nonzero eventDeadline applies if it is earlier.
func (d *deadlines) add(start, eventDeadline time.Time, onExpired func(*deadline)) *deadline {
	entry := &deadline{at: start.Add(d.timeout), onExpired: onExpired}
	entry.ctx, entry.cancel = context.WithCancel(context.Background())
	if !eventDeadline.IsZero() && eventDeadline.Before(entry.at) {
		entry.at = eventDeadline
		entry.timer = time.AfterFunc(time.Until(eventDeadline), func() { onExpired(entry) })
		return entry
	}
	d.lock.Lock()
	defer d.lock.Unlock()
	entry.element = d.pending.PushBack(entry)
	return entry
}

// remove stops tracking the deadline of a finished invocation.
func (d *deadlines) remove(ended *deadline) {
	if ended.timer != nil {
		ended.timer.Stop()
		return
	}
	d.lock.Lock()
	defer d.lock.Unlock()
	if ended.element != nil {
		d.pending.Remove(ended.element)
		ended.element = nil
	}
}

func (d *deadlines) watch() {
	for {
		time.Sleep(d.expire(time.Now()))
	}
}

// expire fires the deadlines that are due and returns the time until the next one.
func (d *deadlines) expire(now time.Time) time.Duration {
	d.lock.Lock()
	defer d.lock.Unlock()
	for first := d.pending.Front(); first != nil; first = d.pending.Front() {
		due := first.Value.(*deadline)
		if wait := due.at.Sub(now); wait > 0 {
			return wait
		}
		d.pending.Remove(first)
		due.element = nil
		go due.onExpired(due)
	}
	return d.timeout
}

// Deadline returns the time at which the handler times out.
func (c *invocation) Deadline() (time.Time, bool) {
	if c.deadline == nil {
		return time.Time{}, false
	}
	return c.deadline.at, true
}

// Done returns a channel that is closed when the handler times out.
func (c *invocation) Done() <-chan struct{} {
	if c.deadline == nil {
		return nil
	}
	return c.deadline.ctx.Done()
}

// Err returns context.DeadlineExceeded after the handler has timed out.
func (c *invocation) Err() error {
	if c.deadline == nil || c.deadline.ctx.Err() == nil {
		return nil
	}
	return context.DeadlineExceeded
}

// AfterFunc lets package context derive contexts from this one without a goroutine for each.
func (c *invocation) AfterFunc(action func()) (stop func() bool) {
	return context.AfterFunc(c.deadline.ctx, action)
}
