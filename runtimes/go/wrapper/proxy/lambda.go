//go:build go1.24 && unix

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"knative-lambda/wrapper"
)

// Runs a program that has an AWS Lambda runtime, such as lambda.Start in Go, as an event handler.
//
// As on AWS, the program handles one invocation at a time, and is started again after a timeout or a crash.

type lambdaFunction struct {
	command command
	// idle holds the process between invocations. It holds nil if the program must be started again.
	idle chan *lambdaProcess
}

// startLambda runs the command, and returns an event handler once the program asks for its first event.
func startLambda(ctx context.Context, c command) (wrapper.Application, error) {
	p, err := launchLambda(c)
	if err != nil {
		return wrapper.Application{}, err
	}
	if err := p.awaitInit(ctx); err != nil {
		p.kill()
		return wrapper.Application{}, err
	}
	f := &lambdaFunction{command: c, idle: make(chan *lambdaProcess, 1)}
	f.idle <- p
	return wrapper.Application{Handler: f.invoke, Stop: f.stop}, nil
}

// awaitInit waits until the program has asked for its first event.
func (p *lambdaProcess) awaitInit(ctx context.Context) error {
	select {
	case <-p.initialized:
	case <-p.exited:
	case <-time.After(time.Until(p.initDeadline)):
	case <-ctx.Done():
		return ctx.Err()
	}
	switch {
	case isClosed(p.initialized) && p.initError == nil:
		return nil
	case isClosed(p.initialized):
		message := fmt.Sprintf("`%s` failed to initialize: %s", p.command, p.initError.Message)
		return &wrapper.ProgramError{Message: message, Stack: p.initError.Stack, IsRetryable: true}
	case isClosed(p.exited):
		return retryableErrorf("`%s` exited with status %s before it called the Lambda runtime API", p.command, p.status())
	}
	return retryableErrorf("`%s` did not call the Lambda runtime API within %.0f s", p.command, startTimeout.Seconds())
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
	discard := func() {
		p.kill()
		p = nil
	}
	// Without data, Go gets null, which it decodes into any type. Other languages get an empty object.
	if len(data) == 0 || f.command.isExec && !wrapper.HasData(ctx) {
		data = json.RawMessage("{}")
	}
	invocation := &lambdaInvocation{ctx: ctx, data: data, reply: make(chan lambdaReply, 1)}
	for isSent := false; !isSent; {
		if p == nil {
			if p, err = launchLambda(f.command); err != nil {
				return nil, retryableErrorf("%s", err)
			}
		}
		if err := p.awaitInit(ctx); err != nil {
			if ctx.Err() == nil { // otherwise it keeps starting, which may take longer than any invocation is allowed to
				discard()
			}
			return nil, err
		}
		select {
		case p.invocations <- invocation:
			isSent = true
		case <-p.exited: // after it has reported a fatal error, such as a panic
			discard()
		case <-ctx.Done(): // it has stopped asking for events
			discard()
			return nil, ctx.Err()
		}
	}
	select {
	case reply := <-invocation.reply:
		return reply.result, reply.err
	case <-p.exited:
		err = retryableErrorf("the program exited with status %s", p.status())
		if len(invocation.reply) > 0 {
			reply := <-invocation.reply
			result, err = reply.result, reply.err
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	discard()
	return result, err
}

func (f *lambdaFunction) stop(ctx context.Context) {
	select {
	case p := <-f.idle:
		if p != nil {
			p.stop(ctx)
			p.output.close()
		}
	case <-ctx.Done():
	}
}

func retryableErrorf(format string, values ...any) error {
	return &wrapper.ProgramError{Message: fmt.Sprintf(format, values...), IsRetryable: true}
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}
