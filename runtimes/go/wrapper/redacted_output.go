//go:build go1.24

package wrapper

import (
	"bytes"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Removes the values of secrets from everything that the function and its child processes print.
// runtimes/python/wrapper/redacted_output.py explains the design.

const (
	ownLineMark        = "\x1e"
	relayedVariable    = "KNATIVE_LAMBDA_RELAYED"
	maxUnfinishedBytes = 256 << 10
	maxPipeBytes       = 1 << 20
)

var isRelayed = os.Getenv(relayedVariable) != "" && os.Unsetenv(relayedVariable) == nil

// StartRelay runs a program as a child process if the function has secrets, and then exits with its status. It returns
// if there are none, or if this process is that child.
func StartRelay(path string, arguments []string) {
	if len(secretSpellings) == 0 || isRelayed {
		return
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // a closed output must not end the function
	output, errorOutput := newRelayedStream(os.Stdout), newRelayedStream(os.Stderr)
	child := must(os.StartProcess(path, arguments, &os.ProcAttr{
		Env:   append(os.Environ(), relayedVariable+"=1"),
		Files: []*os.File{os.Stdin, output.pipe, errorOutput.pipe},
	}))
	go func() {
		for received := range signals {
			_ = child.Signal(received)
		}
	}()
	var status syscall.WaitStatus
	for ended := 0; ended != child.Pid; {
		ended, _ = syscall.Wait4(-1, &status, 0, nil) // as PID 1, it also inherits orphans
	}
	errorOutput.end()
	output.end()
	if status.Signaled() {
		os.Exit(128 + int(status.Signal()))
	}
	os.Exit(status.ExitStatus())
}

// appendOwnLine appends one of the wrapper's lines, with its newline, as it must be written to standard output.
func appendOwnLine(buffer, line []byte) []byte {
	if isRelayed {
		buffer = fmt.Appendf(buffer, "%s%d ", ownLineMark, len(line)-1)
	}
	return append(buffer, line...)
}

// relayedStream passes a pipe on in whole lines, because a value can be written in several parts.
type relayedStream struct {
	source, pipe, target *os.File
	copying              sync.WaitGroup
	unfinished           []byte
}

func newRelayedStream(target *os.File) *relayedStream {
	source, pipe, err := os.Pipe()
	s := &relayedStream{source: must(source, err), pipe: pipe, target: target}
	s.copying.Add(1)
	go func() {
		defer s.copying.Done()
		chunk := make([]byte, maxPipeBytes)
		for count, err := source.Read(chunk); err == nil; count, err = source.Read(chunk) {
			s.copyLines(chunk[:count])
		}
		count, _ := syscall.Read(nonblockingDescriptor(source), chunk)
		s.copyLines(chunk[:max(count, 0)])
	}()
	return s
}

// end passes on the rest, without waiting for other processes that still have the pipe.
func (s *relayedStream) end() {
	_ = s.source.SetReadDeadline(time.Now())
	s.copying.Wait()
	if len(s.unfinished) > 0 {
		_, _ = s.target.WriteString(redactSecrets(string(s.unfinished)) + "\n")
	}
}

func (s *relayedStream) copyLines(chunk []byte) {
	var output, printed []byte
	for line := range bytes.Lines(append(s.unfinished, chunk...)) {
		mark := bytes.LastIndex(line, []byte(ownLineMark))
		length, ownLine, _ := bytes.Cut(line[mark+1:], []byte(" "))
		switch {
		case line[len(line)-1] != '\n':
			printed = append(printed, line...)
		case mark >= 0 && string(length) == strconv.Itoa(len(ownLine)-1):
			output, printed = append(output, ownLine...), append(printed, line[:mark]...)
		default:
			output, printed = append(output, redactSecrets(string(printed)+string(line))...), nil
		}
	}
	if len(printed) > maxUnfinishedBytes {
		redacted := []byte(redactSecrets(string(printed)))
		cut := max(len(redacted)-len(secretSpellings[0]), 0) // the end may be the start of a value
		output, printed = append(output, redacted[:cut]...), slices.Clone(redacted[cut:])
	}
	s.unfinished = printed
	if len(output) > 0 {
		_, _ = s.target.Write(output)
	}
}

// nonblockingDescriptor returns a file's descriptor. Unlike Fd, it does not make the file blocking.
func nonblockingDescriptor(file *os.File) (descriptor int) {
	_ = must(file.SyscallConn()).Control(func(number uintptr) { descriptor = int(number) })
	return descriptor
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
