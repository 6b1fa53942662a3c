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
	maxUnfinishedBytes = 8 << 20
	maxMarkedBytes     = maxUnfinishedBytes / 2
	maxPipeBytes       = 1 << 20
)

var isRelayed = os.Getenv(relayedVariable) != "" && os.Unsetenv(relayedVariable) == nil

// StartRelay runs a program as a child process if the function has secrets, and then exits with its status. It returns
// if there are none, or if this process is that child.
func StartRelay(path string, arguments []string) {
	if len(secretSpellings) == 0 || isRelayed {
		return
	}
	output, errorOutput := newRelayedStream(syscall.Stdout), newRelayedStream(syscall.Stderr)
	status := Supervise(path, arguments, relayedVariable+"=1")
	errorOutput.end()
	output.end()
	os.Exit(status)
}

// Supervise runs a program with additional variables, forwards signals to it, and returns its exit status. Meanwhile it
// reaps the orphans that PID 1 inherits.
func Supervise(path string, arguments []string, variables ...string) int {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2)
	child, err := os.StartProcess(path, arguments, &os.ProcAttr{
		Env:   append(os.Environ(), variables...),
		Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
	})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	go func() {
		for received := range signals {
			_ = child.Signal(received)
		}
	}()
	var status syscall.WaitStatus
	for ended := 0; ended != child.Pid; {
		ended, _ = syscall.Wait4(-1, &status, 0, nil)
	}
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}

// appendOwnLine appends one of the wrapper's lines, with its newline, as it must be written to standard output.
func appendOwnLine(buffer, line []byte) []byte {
	if isRelayed && len(line) <= maxMarkedBytes {
		buffer = fmt.Appendf(buffer, "%s%d ", ownLineMark, len(line)-1)
	}
	return append(buffer, line...)
}

// relayedStream passes a pipe on in whole lines, because a value can be written in several parts.
type relayedStream struct {
	source, target *os.File
	copying        sync.WaitGroup
	unfinished     []byte
}

// newRelayedStream replaces a standard stream with a pipe.
func newRelayedStream(descriptor int) *relayedStream {
	source, pipe, err := os.Pipe()
	target := must(syscall.Dup(descriptor))
	s := &relayedStream{source: must(source, err), target: os.NewFile(uintptr(target), "output")}
	syscall.CloseOnExec(target)
	_ = syscall.Close(descriptor)
	must(syscall.Dup(int(pipe.Fd()))) // it takes the lowest free descriptor; not every system has Dup2
	_ = pipe.Close()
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
		_, _ = s.target.WriteString(redactLine(string(s.unfinished)) + "\n")
	}
}

func (s *relayedStream) copyLines(chunk []byte) {
	s.unfinished = append(s.unfinished, chunk...)
	if !bytes.ContainsRune(chunk, '\n') && len(s.unfinished) <= maxUnfinishedBytes {
		return
	}
	var output, printed []byte
	for line := range bytes.Lines(s.unfinished) {
		mark := bytes.LastIndex(line, []byte(ownLineMark))
		length, ownLine, _ := bytes.Cut(line[mark+1:], []byte(" "))
		switch {
		case line[len(line)-1] != '\n':
			printed = append(printed, line...)
		case mark >= 0 && string(length) == strconv.Itoa(len(ownLine)-1):
			output, printed = append(output, ownLine...), append(printed, line[:mark]...)
		default:
			output, printed = append(output, redactLine(string(printed)+string(line[:len(line)-1]))+"\n"...), nil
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
