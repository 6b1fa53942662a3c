//go:build go1.24 && unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"knative-lambda/wrapper"
)

// Runs a program that calls lambda.Start, by serving AWS Lambda's runtime API to it.
//
// As on AWS, the program handles one invocation at a time, and is started again after a timeout or a crash.
// See https://docs.aws.amazon.com/lambda/latest/dg/runtimes-api.html.

const invocationPath = "/2018-06-01/runtime/invocation/"

// transientErrors are the names of the error types for network failures and deadlines. Only names cross the API.
var transientErrors = []string{"OpError", "DNSError", "deadlineExceededError", "timeoutError"}

// lambdaError is a failure that the program has reported, or its exit.
type lambdaError struct {
	Message     string `json:"errorMessage"`
	Type        string `json:"errorType"`
	isTransient bool
}

func (e *lambdaError) Error() string { return e.Message }

// Retryable tells the wrapper whether to retry the event.
func (e *lambdaError) Retryable() bool {
	return e.isTransient || slices.Contains(transientErrors, e.Type)
}

type lambdaEvent struct {
	ctx  context.Context
	data []byte
}

type lambdaReply struct {
	result json.RawMessage
	err    error
}

// lambdaProcess is one run of the program, with an API of its own so that no late reply reaches the next one.
type lambdaProcess struct {
	*program
	api     *http.Server
	polling chan struct{}
	events  chan lambdaEvent
	replies chan lambdaReply
}

type lambdaFunction struct {
	command string
	ownPort int
	// idle holds the process between invocations. It holds nil if the program must be started again.
	idle chan *lambdaProcess
}

// startLambda runs the command, and returns an event handler once the program asks for its first event.
func startLambda(command string, ownPort int) (wrapper.Application, error) {
	f := &lambdaFunction{command: command, ownPort: ownPort, idle: make(chan *lambdaProcess, 1)}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	process, err := f.start(ctx)
	f.idle <- process
	return wrapper.Application{Handler: f.invoke, Stop: f.stop}, err
}

func (f *lambdaFunction) start(ctx context.Context) (*lambdaProcess, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	launched, err := launch(f.command, f.ownPort, "AWS_LAMBDA_RUNTIME_API="+listener.Addr().String(),
		"AWS_LAMBDA_FUNCTION_NAME="+os.Getenv("FUNCTION_NAME"), "AWS_LAMBDA_FUNCTION_VERSION=$LATEST",
		"AWS_LAMBDA_LOG_GROUP_NAME=/aws/lambda/"+os.Getenv("FUNCTION_NAME"))
	if err != nil {
		_ = listener.Close()
		return nil, fmt.Errorf("cannot run `%s`: %w", f.command, err)
	}
	_ = os.Remove(launched.report)
	p := &lambdaProcess{launched, &http.Server{}, make(chan struct{}, 1), make(chan lambdaEvent), make(chan lambdaReply, 1)}
	p.api.Handler = p
	go func() { _ = p.api.Serve(listener) }()
	select {
	case <-p.polling:
		return p, nil
	case <-p.exited:
		err = fmt.Errorf("`%s` exited with status %s before it called lambda.Start", f.command, p.status())
	case <-ctx.Done():
		err = fmt.Errorf("`%s` did not call lambda.Start in time", f.command)
	}
	p.kill()
	return nil, &lambdaError{Message: err.Error(), isTransient: true}
}

// invoke is the event handler.
func (f *lambdaFunction) invoke(ctx context.Context, data json.RawMessage) (result json.RawMessage, err error) {
	var p *lambdaProcess
	select {
	case p = <-f.idle:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { f.idle <- p }()
	if len(data) == 0 {
		data = json.RawMessage("{}")
	}
	for isSent := false; !isSent; {
		if p == nil {
			if p, err = f.start(ctx); err != nil {
				return nil, err
			}
		}
		select {
		case p.events <- lambdaEvent{ctx, data}:
			isSent = true
		case <-p.exited: // after it has reported a panic
			p.kill()
			p = nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	select {
	case reply := <-p.replies:
		return reply.result, reply.err
	case <-p.exited:
		err = &lambdaError{Message: "the program exited with status " + p.status(), isTransient: true}
		if len(p.replies) > 0 {
			reply := <-p.replies
			result, err = reply.result, reply.err
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	p.kill()
	p = nil
	return result, err
}

func (f *lambdaFunction) stop(ctx context.Context) {
	select {
	case p := <-f.idle:
		if p != nil {
			p.stop(ctx)
		}
	case <-ctx.Done():
	}
}

func (p *lambdaProcess) kill() {
	_ = p.pipe.Close()
	_ = p.api.Close()
}

// ServeHTTP implements the runtime API.
func (p *lambdaProcess) ServeHTTP(writer http.ResponseWriter, request *http.Request) {
	switch rest, isInvocation := strings.CutPrefix(request.URL.Path, invocationPath); {
	case isInvocation && rest == "next":
		p.serveNext(writer, request)
	case isInvocation && request.Method == http.MethodPost:
		p.serveReply(writer, request)
	default:
		http.NotFound(writer, request)
	}
}

func (p *lambdaProcess) serveNext(writer http.ResponseWriter, request *http.Request) {
	select {
	case p.polling <- struct{}{}:
	default:
	}
	select {
	case event := <-p.events:
		deadline, _ := event.ctx.Deadline()
		header := writer.Header()
		// A sender chooses the ID, and the program puts it into the path of its reply unescaped.
		header.Set("Lambda-Runtime-Aws-Request-Id", url.PathEscape(fmt.Sprint(event.ctx.Value("invocation_id"))))
		header.Set("Lambda-Runtime-Deadline-Ms", strconv.FormatInt(deadline.UnixMilli(), 10))
		header.Set("Lambda-Runtime-Invoked-Function-Arn", "arn:aws:lambda:local:000000000000:function:"+os.Getenv("FUNCTION_NAME"))
		_, _ = writer.Write(event.data) // if the program has exited, invoke reports that
	case <-request.Context().Done():
	}
}

func (p *lambdaProcess) serveReply(writer http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	reply := lambdaReply{result: body, err: err}
	if strings.HasSuffix(request.URL.Path, "/error") {
		failure := &lambdaError{Message: string(body)}
		_ = json.Unmarshal(body, failure) // otherwise the body is the message
		reply = lambdaReply{err: failure}
	} else if !json.Valid(body) {
		reply.result, _ = json.Marshal(string(body)) // cannot fail for a string
	}
	select {
	case p.replies <- reply:
	default:
	}
	writer.WriteHeader(http.StatusAccepted)
}
