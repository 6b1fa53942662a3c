//go:build go1.25

package wrapper

// Runs the Go wrapper in a synctest bubble. tests/runtimes/simulation.py describes the input and output, and compiles
// this file with the wrapper's package.
//
// The bubble's clock waits for goroutines that use the network, so all connections are in memory. The process runs one
// scenario and exits from within the bubble, because the wrapper's goroutines never end.

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

type scenario struct {
	Env         map[string]string
	Connections [][]piece
	Responses   map[string][]scriptedResponse
	StopAt      float64 `json:"stop_at"`
	Scans       bool
}

type piece struct {
	At   float64
	Text string
}

type scriptedResponse struct {
	Status  int
	Seconds float64
	Headers map[string]string
}

type timedEvent struct {
	Seconds       float64
	IsCancellable bool `json:"is_cancellable"`
	ConnectsTo    int  `json:"connects_to"`
	Emits, Fails  bool
}

func TestSimulate(t *testing.T) {
	var input scenario
	check(json.NewDecoder(os.Stdin).Decode(&input))
	for name, value := range input.Env {
		t.Setenv(name, value)
	}
	synctest.Test(t, func(*testing.T) {
		status := simulate(input)
		synctest.Wait()
		observe("exit", map[string]any{"status": status})
		os.Exit(0)
	})
}

// simulate assembles the wrapper as run does, and returns the exit status.
func simulate(input scenario) int {
	settings, err := readSettings(os.Getenv)
	check(err)
	configureLogs(settings)
	function, err := adaptHandler(handleTimedEvent, false)
	check(err)
	guard, err := newGuard(settings, os.Getenv, false)
	check(err)
	signals, stop := make(chan os.Signal, 1), make(chan struct{}, 1)
	app := newApp(settings, function, func() { stop <- struct{}{} })
	if !input.Scans { // the scanner keeps the first metrics, where no invocation is slow
		app.metrics = newMetrics(settings.functionName, settings.functionNamespace)
	}
	transport := &scriptedTransport{responses: input.Responses}
	emitClient.Transport = transport
	if records = newRecordSender(os.Getenv); records != nil {
		records.client.Transport = transport
	}
	if app.tracer = newTracer(os.Getenv, &settings); app.tracer != nil {
		app.tracer.client.Transport = transport
	}
	listener := &pipeListener{make(chan net.Conn), make(chan struct{})}
	server := newServer(listener, settings, guard.admit, app.respond)
	for number, pieces := range input.Connections {
		go runClient(listener, number, pieces)
	}
	time.AfterFunc(toDuration(input.StopAt), func() { signals <- syscall.SIGTERM })
	return shutDown(app, server, nil, awaitShutdown(signals, stop, takeFirstSnapshot(signals)))
}

func handleTimedEvent(ctx context.Context, event timedEvent) error {
	if event.ConnectsTo != 0 { // without package net, whose wait would stop the clock
		socket, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
		check(err)
		check(syscall.SetNonblock(socket, true))
		_ = syscall.Connect(socket, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: event.ConnectsTo})
	}
	var cancelled <-chan struct{}
	if event.IsCancellable {
		cancelled = ctx.Done()
	}
	select {
	case <-cancelled:
		return ctx.Err()
	case <-time.After(toDuration(event.Seconds)):
	}
	switch {
	case event.Emits:
		return ctx.Value("emit").(func(string, any, ...string) error)("order.paid", nil)
	case event.Fails:
		return syscall.ETIMEDOUT
	}
	return nil
}

func runClient(listener *pipeListener, number int, pieces []piece) {
	start := time.Now()
	time.Sleep(toDuration(pieces[0].At))
	client, accepted := net.Pipe()
	listener.connections <- pipe{accepted}
	go func() {
		buffer := make([]byte, 64<<10)
		for size, err := client.Read(buffer); err == nil; size, err = client.Read(buffer) {
			observe("received", map[string]any{"connection": number, "text": string(buffer[:size])})
		}
		observe("closed", map[string]any{"connection": number})
	}()
	for _, piece := range pieces {
		time.Sleep(toDuration(piece.At) - time.Since(start))
		_, _ = io.WriteString(client, piece.Text) // the server may have closed the connection
	}
}

// pipe is the server's end of a connection.
type pipe struct{ net.Conn }

func (pipe) CloseWrite() error { return nil }

type pipeListener struct {
	connections chan net.Conn
	closed      chan struct{}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case connection := <-l.connections:
		return connection, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// scriptedTransport returns the scenario's responses.
type scriptedTransport struct {
	lock      sync.Mutex
	responses map[string][]scriptedResponse
}

func (s *scriptedTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(request.Body) // it is in memory
	observe("request", map[string]any{"path": request.URL.Path, "body": string(body)})
	next, header := s.next(request.URL.Path), http.Header{}
	for name, value := range next.Headers {
		header.Set(name, value)
	}
	select {
	case <-time.After(toDuration(next.Seconds)):
		return &http.Response{StatusCode: next.Status, Header: header, Body: http.NoBody}, nil
	case <-request.Context().Done():
		return nil, request.Context().Err()
	}
}

func (s *scriptedTransport) next(path string) scriptedResponse {
	s.lock.Lock()
	defer s.lock.Unlock()
	remaining := s.responses[path]
	if len(remaining) > 1 {
		s.responses[path] = remaining[1:]
	}
	return remaining[0]
}

func observe(kind string, fields map[string]any) {
	fields["observed"], fields["at"] = kind, float64(time.Now().UnixMilli())/1000
	line, err := json.Marshal(fields)
	check(err)
	check(output.write(append(line, '\n'), false))
}

func toDuration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

func check(err error) {
	if err != nil {
		panic(err)
	}
}
