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
	// readTimeout is for a whole request, and for the time between two: a proxy lets go of idle connections first.
	readTimeout  = 120 * time.Second
	headTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second
	// lingerTimeout and lingerIdle are how long the rest of a refused request is read away, so that its peer gets to read
	// the answer: in all, and while nothing comes.
	lingerTimeout = 30 * time.Second
	lingerIdle    = time.Second
	// unverifiedBodyTimeout is for a body whose signature can be checked only at its end.
	unverifiedBodyTimeout = 10 * time.Second
	// unverifiedBodies: all such bodies together may take as much memory as this many of the largest size.
	unverifiedBodies = 4
	// smallBodyBytes are read even when that memory is used up, so that large bodies cannot block small ones.
	smallBodyBytes = 64 << 10
)

// fullHouse is the answer to peers beyond the limit of connections.
const fullHouse = "HTTP/1.1 503 Service Unavailable\r\nRetry-After: 1\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"

// application answers a request. An answer that does not wait for the handler's end goes to `early`, from any goroutine;
// the application then returns nil, and the connection ends.
type application func(request *request, early func(*response)) *response

// server answers requests over HTTP/1.1: a goroutine a connection, requests of one connection in order.
//
// Requests are read by net/http, whose own server would cost a call more than all else here: for each one it watches the
// connection from another goroutine, sets three timers and sorts the headers.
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
	made := &server{
		admit:       admit,
		application: application,
		maxBody:     settings.maxBodyBytes,
		listener:    listener,
		port:        listener.Addr().(*net.TCPAddr).Port,
		connections: map[*connection]struct{}{},
	}
	made.running.Add(1)
	go made.accept()
	return made, nil
}

// drain accepts nothing new, lets idle peers go and waits until every request is answered; false when the context
// ended first.
func (s *server) drain(limit context.Context) bool {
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
	case <-limit.Done():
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
		default: // no descriptors are left, as a rule
			logger("wrapper.server").Warn("a connection could not be accepted", "error", err)
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func (s *server) open(accepted *net.TCPConn) {
	made := &connection{TCPConn: accepted, address: fmt.Sprint(accepted.RemoteAddr())}
	made.reader = bufio.NewReader(made)
	s.lock.Lock()
	full := len(s.connections) >= maxConnections
	if !full {
		s.connections[made] = struct{}{}
		s.running.Add(1)
	}
	s.lock.Unlock()
	if full {
		_ = accepted.SetDeadline(time.Now().Add(100 * time.Millisecond))
		_, _ = accepted.Write([]byte(fullHouse))
		_ = accepted.Close()
		return
	}
	go s.serve(made)
}

func (s *server) serve(peer *connection) {
	defer func() {
		if value := recover(); value != nil {
			logger("wrapper.server").Error("a request failed", "error", value, "stack", string(debug.Stack()))
			s.end(peer)
		}
	}()
	early := func(answer *response) {
		answer.last = true
		_ = peer.write(answer, true)
		s.end(peer)
	}
	for peer.awaitRequest(&s.draining) {
		request, err := peer.readHead(s.maxBody)
		if err != nil {
			peer.refuse(err)
			break
		}
		answer := s.admit(request)
		if answer != nil && request.head.ContentLength != 0 {
			peer.reject(answer, request.method != "HEAD")
			break
		}
		if err := peer.readBody(request, s.maxBody, &s.unverifiedBytes); err != nil {
			peer.refuse(err)
			break
		}
		if verify := request.admitted.verify; verify != nil {
			answer = verify(request.body)
		}
		if answer == nil {
			answer = s.application(request, early)
		}
		if answer == nil {
			return
		}
		answer.last = answer.last || request.last || s.draining.Load()
		if peer.write(answer, request.method != "HEAD") != nil || answer.last {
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
