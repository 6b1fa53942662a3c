//go:build go1.24

package wrapper

import (
	"bytes"
	"os"
	"sync"
	"syscall"
)

// Removes the values of secrets from what the function and its child processes print. Go cannot intercept a write to a
// file, so os.Stdout and os.Stderr become pipes. The descriptors stay as they are, because Go writes the trace of a
// crash to descriptor 2 when no goroutine could pass it on.

const maxUnfinishedBytes = 256 << 10

// logFile is the real standard output.
var logFile = os.Stdout

var filteredStreams []*filteredStream

type filteredStream struct {
	lock   sync.Mutex
	source int
	target *os.File
	// unfinished is held back until its line ends, because a value can be written in several parts.
	unfinished []byte
	chunk      [64 << 10]byte
}

func init() {
	if len(secretSpellings) > 0 {
		logFile = filterStream(os.Stdout)
		filterStream(os.Stderr)
	}
}

// filterStream replaces a stream in place, so that loggers that already have it use the pipe. It returns the original.
func filterStream(stream *os.File) *os.File {
	source, pipe, err := os.Pipe()
	if err != nil {
		panic(err)
	}
	connection, _ := source.SyscallConn() // fails only for a closed file
	original := *stream
	*stream = *pipe
	filtered := &filteredStream{target: &original}
	_ = connection.Control(func(descriptor uintptr) { filtered.source = int(descriptor) })
	filteredStreams = append(filteredStreams, filtered)
	go func() {
		// Read waits for more output whenever the function returns false.
		_ = connection.Read(func(uintptr) bool {
			for filtered.copyLines(false) {
			}
			return false
		})
	}()
	return &original
}

// copyLines passes on the lines in the pipe, and reports whether it may have more.
func (s *filteredStream) copyLines(includesUnfinished bool) bool {
	s.lock.Lock()
	defer s.lock.Unlock()
	count, err := syscall.Read(s.source, s.chunk[:])
	s.unfinished = append(s.unfinished, s.chunk[:max(count, 0)]...)
	end := bytes.LastIndexByte(s.unfinished, '\n') + 1
	if includesUnfinished || len(s.unfinished)-end >= maxUnfinishedBytes {
		end = len(s.unfinished)
	}
	if end > 0 {
		_, _ = s.target.WriteString(redactSecrets(string(s.unfinished[:end]))) // a closed output must not block the function
		s.unfinished = append(s.unfinished[:0], s.unfinished[end:]...)
	}
	return count > 0 || err == syscall.EINTR
}

// flushPrinted passes on what was printed so far, so that it precedes the wrapper's next line.
func flushPrinted(isExiting bool) {
	for _, stream := range filteredStreams {
		stream.copyLines(isExiting)
	}
}
