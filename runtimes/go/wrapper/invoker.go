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

// Running the handler within its time, on the goroutine of its connection. When the time is over its context ends and
// its caller gets an answer, but nothing can end a goroutine from outside. A handler that has not ended shortly after is
// stuck: the instance then takes no new calls, lets the others finish and is replaced, so that stuck goroutines never
// pile up.

// grace is how long after its time limit a handler may still end before it counts as stuck.
const grace = 500 * time.Millisecond

// shortWait is how long a call may wait without its caller being looked for.
const shortWait = time.Millisecond

var errNoReturn = errors.New("the handler exited its goroutine without returning")

// outcome is how a call ended: the result as JSON, or why there is none; never both.
type outcome struct {
	result   []byte
	failure  *failure
	duration time.Duration
}

// invoker calls one function, at most maxConcurrency times at once.
type invoker struct {
	timeout   time.Duration
	deadlines *deadlines
	// places has the numbers of those that no call has.
	places   chan int
	suspects *suspects
	onStuck  func()
}

func newInvoker(settings *settings, onStuck func()) *invoker {
	places := make(chan int, settings.maxConcurrency)
	for place := range settings.maxConcurrency {
		places <- place
	}
	suspects := newSuspects(os.TempDir(), settings.maxConcurrency)
	return &invoker{settings.timeout, newDeadlines(settings.timeout), places, suspects, onStuck}
}

// invoke runs the parser and returns how that ended. A call that had to wait does not begin if its peer has gone meanwhile.
// An outcome that does not wait for the parser's end goes to `early` instead, from another goroutine, and invoke returns
// false if it returns. onStuck is called when the parser does not end.
func (i *invoker) invoke(
	c *call, parser func() (any, error), peer *connection, early func(outcome),
) (made outcome, inTime bool) {
	came, mark := time.Now(), markOf(c.event)
	if i.suspects.ends(mark) > 0 { // the process that ended during the call before this one could not tell
		logger("wrapper").ErrorContext(c, "the event was not handled",
			"error_code", "RUNTIME_ERROR", "error", "the function's process ended during this call")
	}
	defer i.suspects.await(mark)()
	place, got := i.takePlace(c.event.deadlineAt)
	if !got {
		return outcome{failure: saturated(cap(i.places)), duration: time.Since(came)}, true
	}
	if waited := time.Since(came); waited > shortWait {
		if refused := unwanted(c, peer); refused != nil {
			i.places <- place
			return outcome{failure: refused, duration: waited}, true
		}
	}
	i.suspects.begin(place, mark)
	var told, ended atomic.Bool
	began := time.Now()
	c.deadline = i.deadlines.add(began, c.event.deadlineAt, func(passed *deadline) {
		if told.Swap(true) {
			return
		}
		passed.pass()
		time.AfterFunc(grace, func() {
			if !ended.Load() {
				i.onStuck()
			}
		})
		early(outcome{failure: i.timedOut(passed, began), duration: time.Since(began)})
	})
	defer func() {
		ended.Store(true)
		i.deadlines.remove(c.deadline)
		i.suspects.end(place, mark)
		i.places <- place
		if !told.Swap(true) { // runtime.Goexit: nothing returns here
			early(outcome{failure: fromError(errNoReturn), duration: time.Since(began)})
		}
	}()
	// In the traces of a panic that ends the process they name the call: those of goroutines that the parser leaves behind
	// cannot be caught.
	labels := pprof.Labels("invocation_id", c.invocationID, "event_id", c.event.attribute("id"))
	pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), labels))
	made = settle(parser)
	made.duration = time.Since(began)
	return made, !told.Swap(true)
}

// unwanted returns why nobody waits for a call any more; nil: somebody may.
func unwanted(c *call, peer *connection) *failure {
	switch at := c.event.deadlineAt; {
	case !at.IsZero() && !at.After(time.Now()):
		return pastDeadline()
	case peer.gone():
		return callerGone()
	}
	return nil
}

func (i *invoker) timedOut(passed *deadline, began time.Time) *failure {
	if passed.timer == nil {
		return timedOut(i.timeout.Seconds(), "spec.timeoutSeconds")
	}
	return timedOut(max(0, passed.at.Sub(began).Seconds()), "the event's metadata.deadlineAt")
}

// takePlace waits for one of the places, at most as long as a call may run, and to the event's own deadline if it has one.
func (i *invoker) takePlace(latest time.Time) (place int, got bool) {
	select {
	case place = <-i.places:
		return place, true
	default:
	}
	limit := i.timeout
	if !latest.IsZero() {
		limit = min(limit, time.Until(latest))
	}
	select {
	case place = <-i.places:
		return place, true
	case <-time.After(limit):
		return 0, false
	}
}

// prepare decodes the event for the parser; a panic of a type that decodes itself ends the call only.
func prepare(function function, c *call) (parser func() (any, error), err error) {
	defer func() {
		if value := recover(); value != nil {
			err = asError(value)
		}
	}()
	return function(c)
}

// settle runs the parser and returns its result as JSON, or the failure; a panic ends the call only.
func settle(parser func() (any, error)) (made outcome) {
	defer func() {
		if value := recover(); value != nil {
			made = outcome{failure: fromError(asError(value))}
		}
	}()
	value, err := parser()
	if err != nil {
		return outcome{failure: fromError(err)}
	}
	if value == nil {
		return outcome{result: nothing}
	}
	if raw, isBytes := value.([]byte); isBytes && raw != nil {
		value = encoded{200, raw, true}
	}
	result, err := toJSON(value)
	if err != nil {
		return outcome{failure: resultNotJSON(misfit(value), err)}
	}
	return outcome{result: result}
}

func asError(value any) error {
	return &panicked{value, string(debug.Stack())}
}

// deadlines ends the contexts of calls whose time is over. One goroutine for all: a timer for each call wakes the
// runtime's poller, which costs as much as the rest of a small call. All calls have the same time, so they end in the
// order in which they began, and a goroutine that finds none can sleep for a whole timeout.
type deadlines struct {
	timeout time.Duration
	lock    sync.Mutex
	calls   list.List
}

// deadline is the end of one call's time.
type deadline struct {
	at     time.Time
	place  *list.Element
	passed context.Context
	pass   func()
	// onPassed is called from a goroutine of its own when the time is over, and calls pass, which ends passed.
	onPassed func(*deadline)
	// timer is there for a call whose event has a deadline of its own; those are few, and in no order.
	timer *time.Timer
}

func newDeadlines(timeout time.Duration) *deadlines {
	made := &deadlines{timeout: timeout}
	go made.watch()
	return made
}

// add begins a call's time, which ends at the latest at the time given unless that is zero.
func (d *deadlines) add(began, latest time.Time, onPassed func(*deadline)) *deadline {
	made := &deadline{at: began.Add(d.timeout), onPassed: onPassed}
	made.passed, made.pass = context.WithCancel(context.Background())
	if !latest.IsZero() && latest.Before(made.at) {
		made.at = latest
		made.timer = time.AfterFunc(time.Until(latest), func() { onPassed(made) })
		return made
	}
	d.lock.Lock()
	defer d.lock.Unlock()
	made.place = d.calls.PushBack(made)
	return made
}

// remove takes a call away that has ended.
func (d *deadlines) remove(ended *deadline) {
	if ended.timer != nil {
		ended.timer.Stop()
		return
	}
	d.lock.Lock()
	defer d.lock.Unlock()
	if ended.place != nil {
		d.calls.Remove(ended.place)
		ended.place = nil
	}
}

func (d *deadlines) watch() {
	for {
		time.Sleep(d.expire(time.Now()))
	}
}

// expire ends what is due and returns how long nothing will be.
func (d *deadlines) expire(now time.Time) time.Duration {
	d.lock.Lock()
	defer d.lock.Unlock()
	for first := d.calls.Front(); first != nil; first = d.calls.Front() {
		due := first.Value.(*deadline)
		if wait := due.at.Sub(now); wait > 0 {
			return wait
		}
		d.calls.Remove(first)
		due.place = nil
		go due.onPassed(due)
	}
	return d.timeout
}

// Deadline returns when the handler's time is over.
func (c *call) Deadline() (time.Time, bool) {
	if c.deadline == nil {
		return time.Time{}, false
	}
	return c.deadline.at, true
}

// Done returns a channel that is closed when the handler's time is over.
func (c *call) Done() <-chan struct{} {
	if c.deadline == nil {
		return nil
	}
	return c.deadline.passed.Done()
}

// Err returns context.DeadlineExceeded when the handler's time is over.
func (c *call) Err() error {
	if c.deadline == nil || c.deadline.passed.Err() == nil {
		return nil
	}
	return context.DeadlineExceeded
}

// AfterFunc is what the package context looks for: without it each context that is made of this one needs a goroutine.
func (c *call) AfterFunc(action func()) (stop func() bool) {
	return context.AfterFunc(c.deadline.passed, action)
}
