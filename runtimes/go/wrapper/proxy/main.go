//go:build go1.24 && unix

// Command proxy is the runtime for a Go program that has its own `func main` and its own server.
//
// It runs the program's start command, waits for the server, and serves it as the wrapper serves any other web
// application. The programs are in the folder `bin` next to this one. They are compiled by _stdlib/go.sh.
// An AWS Lambda function has no server, and gets events instead (lambda.go).
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"knative-lambda/wrapper"
)

// shellPrefix makes the shell wait for the command, and kill it when the proxy's pipe closes.
const shellPrefix = `exec 3<&0 </dev/null; (trap "" TERM; read -r _ <&3; kill -KILL 0) & trap : TERM; `

// queueProxyPorts belong to Knative's sidecar, which may start later than the program.
const queueProxyPorts = "8012 8013 8022 8112 9090 9091"

// program is a running start command.
type program struct {
	process *exec.Cmd
	// pipe stays open for as long as this process lives.
	pipe io.Closer
	// port is the program's $PORT. report is the file that lists its listeners.
	port, report string
	exited       chan struct{}
}

func main() {
	var hints sourceHints
	flag.BoolVar(&hints.hasOneServer, "one-server", false, "the source code starts only one server")
	flag.BoolVar(&hints.readsPort, "reads-port", false, "the source code reads $PORT")
	isLambda := flag.Bool("lambda", false, "the program calls lambda.Start instead of starting a server")
	flag.Parse()
	wrapper.Serve(func(ownPort int) (wrapper.Application, error) {
		if *isLambda {
			return startLambda(flag.Arg(0), ownPort)
		}
		return start(flag.Arg(0), hints, ownPort)
	})
}

// start runs the command, and returns its server once it is listening.
func start(command string, hints sourceHints, ownPort int) (wrapper.Application, error) {
	stopping, stopWatching := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stopWatching()
	p, err := launch(command, ownPort)
	if err != nil {
		return wrapper.Application{}, fmt.Errorf("cannot run `%s`: %w", command, err)
	}
	address, err := p.awaitServer(stopping, hints)
	_ = os.Remove(p.report)
	if stopping.Err() != nil {
		os.Exit(0) // there is nothing to drain yet
	}
	if err != nil {
		return wrapper.Application{}, fmt.Errorf("`%s` %w", command, err)
	}
	relay, err := startEmitRelay() // only now, so that it cannot take the program's $PORT
	if err != nil {
		return wrapper.Application{}, err
	}
	running, markStopped := context.WithCancel(context.Background())
	go func() {
		select {
		case <-p.exited:
			wrapper.Crash("the function's server exited with status " + p.status())
		case <-running.Done():
		}
	}()
	stop := func(ctx context.Context) {
		markStopped()
		p.stop(ctx)
	}
	return wrapper.Application{Handler: newForwarder(p, address, relay), Stop: stop}, nil
}

func launch(command string, ownPort int, variables ...string) (*program, error) {
	port, err := assignPort()
	if err != nil {
		return nil, err
	}
	report, err := os.CreateTemp("", ".knative-lambda-listeners-")
	if err != nil {
		return nil, err
	}
	_ = report.Close()
	executable, err := os.Executable()
	if err != nil {
		return nil, err
	}
	p := &program{
		process: exec.Command("/bin/sh", "-c", shellPrefix+command), exited: make(chan struct{}),
		port: strconv.Itoa(port), report: report.Name(),
	}
	p.process.Env = append(append(os.Environ(), variables...),
		"HOST=127.0.0.1", "PORT="+p.port, "PATH="+filepath.Join(filepath.Dir(executable), "bin")+":"+os.Getenv("PATH"),
		"KNATIVE_LAMBDA_LISTENERS="+p.report, fmt.Sprintf("KNATIVE_LAMBDA_RESERVED_PORTS=%d %s", ownPort, queueProxyPorts),
	)
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 { // the wrapper has derived it from the container's
		p.process.Env = append(p.process.Env, "GOMEMLIMIT="+strconv.FormatInt(limit, 10))
	}
	p.process.Stdout, p.process.Stderr, p.process.SysProcAttr = os.Stdout, os.Stderr, &syscall.SysProcAttr{Setsid: true}
	if p.pipe, err = p.process.StdinPipe(); err != nil {
		return nil, err
	}
	if err := p.process.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.process.Wait() // status has the result
		close(p.exited)
	}()
	return p, nil
}

// assignPort returns a free port. Outside of a cluster it stays reserved, as python/wrapper/own_server.py explains.
func assignPort() (int, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	address := listener.Addr().(*net.TCPAddr)
	if apiServer := os.Getenv("KUBERNETES_SERVICE_HOST"); apiServer != "" && apiServer != "127.0.0.1" {
		return address.Port, nil
	}
	client, err := net.DialTCP("tcp", nil, address)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	accepted, err := listener.Accept()
	if err != nil {
		return 0, err
	}
	return address.Port, accepted.Close()
}

// stop asks the program to exit, and waits until it has or the context ends. Closing the pipe then kills it.
func (p *program) stop(ctx context.Context) {
	_ = syscall.Kill(-p.process.Process.Pid, syscall.SIGTERM)
	select {
	case <-p.exited:
	case <-ctx.Done():
	}
}

// status returns the exit status of a program that has exited.
func (p *program) status() string {
	return strings.TrimPrefix(p.process.ProcessState.String(), "exit status ")
}
