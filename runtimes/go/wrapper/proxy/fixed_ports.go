//go:build go1.24 && unix

package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Handles an image whose server ignores $PORT. A port that the image has not declared is only reported, because it may
// belong to a debugger or an admin interface that starts long before the server.

const remedy = "it must listen on the port in $PORT"

// declaredAddress returns the address of the program's server on the image's own ENV PORT, or "" if there is none.
func (p *program) declaredAddress() string {
	port := os.Getenv("KNATIVE_LAMBDA_IMAGE_PORT")
	address := net.JoinHostPort("127.0.0.1", port)
	// The proxy itself or another process may have that port.
	if port != "" && port != strconv.Itoa(p.command.proxyPort) && isListening(address) && slices.Contains(listeningPorts(p.pid), port) {
		return address
	}
	return ""
}

// warnAboutFixedPorts logs once if the program listens on other ports than $PORT before the context ends.
func (p *program) warnAboutFixedPorts(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(shortDelay):
		}
		if advice := p.portAdvice(); advice != remedy {
			slog.Default().With("logger", "wrapper").Warn(fmt.Sprintf("waiting for `%s`; %s", p.command, advice))
			return
		}
	}
}

// portAdvice returns the remedy for a program that does not listen on $PORT, with the ports that it uses instead.
func (p *program) portAdvice() string {
	ports := listeningPorts(p.pid)
	if len(ports) == 0 || slices.Contains(ports, p.port) {
		return remedy
	}
	return fmt.Sprintf("it listens on port %s, but %s", strings.Join(ports, " and "), remedy)
}

// listeningPorts returns the TCP ports on which a process group listens. It finds none without Linux's /proc.
func listeningPorts(group int) (ports []string) {
	const listenState = "0A"
	files := openFiles(group)
	for _, name := range []string{"tcp", "tcp6"} {
		table, _ := os.ReadFile("/proc/self/net/" + name)
		for row := range strings.Lines(string(table)) {
			// Field 2 is the local address, field 4 the state and field 10 the inode.
			if fields := strings.Fields(row); len(fields) >= 10 && fields[3] == listenState && files["socket:["+fields[9]+"]"] {
				_, digits, _ := strings.Cut(fields[1], ":")
				port, _ := strconv.ParseUint(digits, 16, 16)
				ports = append(ports, strconv.FormatUint(port, 10))
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// openFiles returns the names of the files and sockets that a process group has open.
func openFiles(group int) map[string]bool {
	files := map[string]bool{}
	processes, _ := filepath.Glob("/proc/[0-9]*")
	for _, process := range processes {
		stat, _ := os.ReadFile(process + "/stat") // the process may have exited
		// The program's name is followed by the state, the parent and the process group.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) < 3 || fields[2] != strconv.Itoa(group) {
			continue
		}
		links, _ := filepath.Glob(process + "/fd/*")
		for _, link := range links {
			target, _ := os.Readlink(link)
			files[target] = true
		}
	}
	return files
}
