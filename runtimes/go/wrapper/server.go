//go:build go1.24

package wrapper

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxConnections = 512
	// readTimeout limits a whole request and the idle time between two. It is long enough that proxies close idle
	// connections first.
	readTimeout  = 120 * time.Second
	headTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second
	// lingerTimeout and lingerIdle limit the total and idle time spent discarding the rest of a rejected request, so
	// that the client can read the response.
	lingerTimeout = 30 * time.Second
	lingerIdle    = time.Second
	// unverifiedBodyTimeout is for a body whose signature can be checked only at its end.
	unverifiedBodyTimeout = 10 * time.Second
	// unverifiedBodies: all such bodies together may take as much memory as this many of the largest size.
	unverifiedBodies = 4
	// smallBodyBytes are read even when that memory is used up, so that large bodies cannot block small ones.
	smallBodyBytes = 64 << 10
)

// overloadedResponse is sent to clients that exceed the connection limit.
const overloadedResponse = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

// application handles a request. To respond before the handler returns, it calls respondEarly from any goroutine. It
// then returns nil, and the connection is closed.
type application func(request *request, respondEarly func(*response)) *response

// server is an HTTP/1.1 server with one goroutine per connection, which handles its requests in order.
//
// net/http parses the requests, but its server would cost more than the rest of the wrapper. For each request, it
// watches the connection from another goroutine, sets three timers and sorts the headers.
type server struct {
	// admit sees each request before its body is read, and returns the response that ends it, or nil.
	admit func(*request) *response
	// unverifiedBytes counts the bodies whose signature is not checked yet.
	unverifiedBytes atomic.Int64
	application     application
	maxBody         int64
	listener        net.Listener
	port            int
	draining        atomic.Bool
	// running counts connections, and the goroutine that accepts them.
	running     sync.WaitGroup
	lock        sync.Mutex
	connections map[*connection]struct{}
}

// listen serves the application until drain is called.
func listen(settings settings, admit func(*request) *response, application application) (*server, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(settings.host, strconv.Itoa(settings.port)))
	if err != nil {
		return nil, err
	}
	srv := &server{
		admit:       admit,
		application: application,
		maxBody:     settings.maxBodyBytes,
		listener:    listener,
		port:        listener.Addr().(*net.TCPAddr).Port,
		connections: map[*connection]struct{}{},
	}
	srv.running.Add(1)
	go srv.accept()
	return srv, nil
}

// drain stops accepting connections, closes idle ones and waits for requests in flight. It returns false if the context
// ends first.
func (s *server) drain(ctx context.Context) bool {
	s.draining.Store(true)
	_ = s.listener.Close()
	s.lock.Lock()
	for connection := range s.connections {
		if connection.idle.Load() {
			_ = connection.CloseRead()
		}
	}
	s.lock.Unlock()
	ended := make(chan struct{})
	go func() {
		s.running.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *server) accept() {
	defer s.running.Done()
	for {
		accepted, err := s.listener.Accept()
		switch {
		case err == nil:
			s.open(accepted.(*net.TCPConn))
		case errors.Is(err, net.ErrClosed):
			return
		default: // usually out of file descriptors
			logger("wrapper.server").Warn("a connection could not be accepted", "error", err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (s *server) open(accepted *net.TCPConn) {
	peer := &connection{TCPConn: accepted, address: fmt.Sprint(accepted.RemoteAddr())}
	peer.reader = bufio.NewReader(peer)
	s.lock.Lock()
	full := len(s.connections) >= maxConnections
	if !full {
		s.connections[peer] = struct{}{}
		s.running.Add(1)
	}
	s.lock.Unlock()
	if full {
		_ = accepted.SetDeadline(time.Now().Add(100 * time.Millisecond))
		_, _ = accepted.Write([]byte(overloadedResponse))
		_ = accepted.Close()
		return
	}
	go s.serve(peer)
}

func (s *server) serve(peer *connection) {
	defer func() {
		if value := recover(); value != nil {
			logger("wrapper.server").Error("a request failed", "error", value, "stack", string(debug.Stack()))
			s.end(peer)
		}
	}()
	respondEarly := func(resp *response) {
		resp.last = true
		_ = peer.write(resp, true)
		s.end(peer)
	}
	for peer.awaitRequest(&s.draining) {
		request, err := peer.readHead(s.maxBody)
		if err != nil {
			peer.rejectUnreadable(err)
			break
		}
		resp := s.admit(request)
		if resp != nil && request.head.ContentLength != 0 {
			peer.reject(resp, request.method != "HEAD")
			break
		}
		if err := peer.readBody(request, s.maxBody, &s.unverifiedBytes); err != nil {
			peer.rejectUnreadable(err)
			break
		}
		if verify := request.admitted.verify; verify != nil {
			resp = verify(request.body)
		}
		if resp == nil {
			resp = s.application(request, respondEarly)
		}
		if resp == nil {
			return
		}
		resp.last = resp.last || request.last || s.draining.Load()
		if peer.write(resp, request.method != "HEAD") != nil || resp.last {
			break
		}
	}
	s.end(peer)
}

func (s *server) end(peer *connection) {
	_ = peer.Close()
	s.lock.Lock()
	defer s.lock.Unlock()
	if _, open := s.connections[peer]; open {
		delete(s.connections, peer)
		s.running.Done()
	}
}
