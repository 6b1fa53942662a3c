//go:build go1.24

package wrapper

import (
	"encoding/binary"
	"hash/fnv"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Isolates events that crash the process through log.Fatal, a panic in a goroutine or running out of memory.
//
// All invocations in flight during a crash are redelivered at the same times. They would crash with the faulty event on
// every retry, until all are dead letters. To prevent this, a small file that outlives the container holds a hash of
// each event in flight. The next process treats these events as suspects. Each suspect runs alone, after other events
// that arrive with it and after suspects with fewer crashes.

const (
	// delayPerCrash delays a suspect once for each crash that it was involved in.
	delayPerCrash = 300 * time.Millisecond
	// suspectDrainTimeout limits how long a suspect waits for running invocations, and how long others then wait for
	// it.
	suspectDrainTimeout = 5 * time.Second
	// responseFlushDelay is the additional wait for their responses to be sent.
	responseFlushDelay = 50 * time.Millisecond
	// maxSuspectWait limits how long a suspect waits for other suspects. All waits together are shorter than the margin
	// that Knative adds to the function's timeout.
	maxSuspectWait = 15 * time.Second
	// suspectTTL is when a suspect that is not redelivered expires.
	suspectTTL  = 10 * time.Minute
	maxSuspects = 1000
)

// suspects tracks the events in flight, and those that were in flight when an earlier process crashed.
type suspects struct {
	// running holds the event hash for each concurrency slot, or 0 if the slot is free.
	running []atomic.Uint64
	// known holds each suspect's hash once per crash.
	known []atomic.Uint64
	// queue is a FIFO semaphore that admits one suspect at a time.
	queue chan struct{}
	// exclusive is held by the admitted suspect, so that no other invocation starts.
	exclusive sync.RWMutex
}

// newSuspects loads the hashes that an earlier process left in dir. Slots are numbered from 0.
func newSuspects(dir string, slots int) *suspects {
	path := filepath.Join(dir, ".knative-lambda-calls")
	content, _ := os.ReadFile(path)
	var previous []uint64
	for ; len(content) >= 8 && len(previous) < maxSuspects; content = content[8:] {
		if hashValue := binary.NativeEndian.Uint64(content); hashValue != 0 {
			previous = append(previous, hashValue)
		}
	}
	hashes := persistentSlots(path, slots+len(previous))
	tracker := &suspects{running: hashes[:slots], known: hashes[slots:], queue: make(chan struct{}, 1)}
	for index, hashValue := range previous {
		tracker.known[index].Store(hashValue)
	}
	if len(previous) > 0 {
		time.AfterFunc(suspectTTL, func() { clearHashes(tracker.known) })
	}
	return tracker
}

// eventHash returns a nonzero hash of the event's source and ID.
func eventHash(event *event) uint64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(event.attribute("source") + " " + event.attribute("id")))
	return hash.Sum64() | 1
}

// hasAny reports whether an earlier process crashed with events in flight.
func (s *suspects) hasAny() bool { return len(s.known) > 0 }

// isolate waits until the event may run. Call release afterwards to unblock other events.
func (s *suspects) isolate(hashValue uint64) (release func()) {
	if !s.hasAny() {
		return func() {}
	}
	crashes := s.crashCount(hashValue)
	if crashes == 0 {
		s.exclusive.RLock()
		defer s.exclusive.RUnlock()
		return func() {}
	}
	time.Sleep(min(time.Duration(crashes)*delayPerCrash, suspectDrainTimeout))
	select {
	case s.queue <- struct{}{}:
	case <-time.After(maxSuspectWait):
		return func() {}
	}
	s.exclusive.Lock()
	release = sync.OnceFunc(func() {
		s.exclusive.Unlock()
		<-s.queue
	})
	for start := time.Now(); time.Since(start) < suspectDrainTimeout; {
		time.Sleep(5 * time.Millisecond) // sleep first, so that an invocation that was just unblocked has taken its slot
		if !s.anyRunning() {
			break
		}
	}
	time.Sleep(responseFlushDelay)
	time.AfterFunc(suspectDrainTimeout, release)
	return release
}

// crashCount returns how many processes crashed while handling the event.
func (s *suspects) crashCount(hashValue uint64) (count int) {
	for index := range s.known {
		if s.known[index].Load() == hashValue {
			count++
		}
	}
	return count
}

func (s *suspects) anyRunning() bool {
	for slot := range s.running {
		if s.running[slot].Load() != 0 {
			return true
		}
	}
	return false
}

// begin marks the event as in flight.
func (s *suspects) begin(slot int, hashValue uint64) { s.running[slot].Store(hashValue) }

// end clears the event's hash after its handler returned without a crash.
func (s *suspects) end(slot int, hashValue uint64) {
	s.running[slot].Store(0)
	for index := range s.known {
		s.known[index].CompareAndSwap(hashValue, 0)
	}
}

// clearHashes sets all hashes to 0.
func clearHashes(hashes []atomic.Uint64) {
	for index := range hashes {
		hashes[index].Store(0)
	}
}
