//go:build go1.24 && unix

// Command proxy is the runtime for a program that has its own HTTP server, or its own AWS Lambda runtime.
//
// It starts the program, waits for the server, and serves it as the wrapper serves any other web application. With
// -lambda, the program has no server, and polls for events instead (lambda.go). There are two kinds of program:
//
//	proxy [-lambda] -- COMMAND              a shell command that runs Go programs from the folder `bin` next to the
//	                                        proxy, which were compiled by _stdlib/go.sh
//	proxy [-lambda] -exec -- PROGRAM ARG... the entrypoint of any image, which may have no shell and no writable folder
//
// Without -lambda, the variable HANDLER must begin with `web:`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"knative-lambda/wrapper"
)

func main() {
	if executable, err := os.Executable(); err == nil {
		wrapper.StartRelay(executable, os.Args)
	}
	var hints sourceHints
	flag.BoolVar(&hints.hasOneServer, "one-server", false, "the source code starts only one server")
	flag.BoolVar(&hints.readsPort, "reads-port", false, "the source code reads $PORT")
	isLambda := flag.Bool("lambda", false, "the program uses the AWS Lambda runtime API instead of starting a server")
	isExec := flag.Bool("exec", false, "the arguments are a program and its arguments instead of a shell command")
	flag.Parse()
	wrapper.Serve(func(ownPort int) (application wrapper.Application, err error) {
		if flag.Arg(0) == "" {
			return application, errors.New("there is no program to run; the image needs an ENTRYPOINT or a CMD")
		}
		stopping, stopWatching := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
		defer stopWatching()
		startReaper()
		c := command{arguments: flag.Args(), isExec: *isExec, proxyPort: ownPort}
		if *isLambda {
			application, err = startLambda(stopping, c)
		} else {
			application, err = startServer(stopping, c, hints)
		}
		if stopping.Err() != nil {
			os.Exit(0) // there is nothing to drain yet
		}
		return application, err
	})
}

// startServer runs the command, and returns its server once it is listening.
func startServer(ctx context.Context, c command, hints sourceHints) (wrapper.Application, error) {
	p, err := launch(c, os.Stdout)
	if err != nil {
		return wrapper.Application{}, err
	}
	address, err := p.awaitServer(ctx, hints)
	p.removeReport()
	if err != nil {
		return wrapper.Application{}, fmt.Errorf("`%s` %w", c, err)
	}
	relay, err := startRelay() // only now, so that it cannot take the program's $PORT
	if err != nil {
		return wrapper.Application{}, err
	}
	running, markStopped := context.WithCancel(context.Background())
	go func() {
		<-p.exited
		if running.Err() == nil {
			wrapper.Crash("the function's server exited with status " + p.status())
		}
	}()
	stop := func(ctx context.Context) {
		markStopped()
		p.stop(ctx)
	}
	return wrapper.Application{Handler: newForwarder(p, address, relay), Stop: stop}, nil
}
