//go:build go1.24 && unix

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// listenState marks listening sockets in /proc/net/tcp.
const listenState = "0A"

// servesAssignedPort reports whether a server listens on $PORT, and is not known to belong to an unrelated process.
//
// The port is not reserved. Outside of a pod, any process on the machine can take it. The second probe is for an
// unrelated listener that has closed during the search.
func (p *program) servesAssignedPort() bool {
	return isListening(p.assignedAddress()) && !p.isPortTakenByOther() && isListening(p.assignedAddress())
}

// isPortTakenByOther is always false without Linux's /proc.
func (p *program) isPortTakenByOther() bool {
	sockets := listeningSockets(p.port)
	processes, _ := os.ReadDir("/proc")
	for _, process := range processes {
		pid, err := strconv.Atoi(process.Name())
		if err != nil || descendsFrom(pid, p.process.Process.Pid) {
			continue
		}
		links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, link := range links {
			if target, _ := os.Readlink(link); sockets[target] {
				return true
			}
		}
	}
	return false
}

// listeningSockets returns the sockets that listen on a port, by their names in /proc/PID/fd.
func listeningSockets(port string) map[string]bool {
	number, _ := strconv.Atoi(port)
	sockets, suffix := map[string]bool{}, fmt.Sprintf(":%04X", number)
	for _, path := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		table, _ := os.ReadFile(path)
		for line := range strings.Lines(string(table)) {
			if row := strings.Fields(line); len(row) > 9 && row[3] == listenState && strings.HasSuffix(row[1], suffix) {
				sockets["socket:["+row[9]+"]"] = true
			}
		}
	}
	return sockets
}

// descendsFrom reports whether a process or one of its ancestors is in a session. Process managers start new ones.
func descendsFrom(pid, session int) bool {
	for pid > 0 {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		fields := strings.Fields(string(status[strings.LastIndexByte(string(status), ')')+1:]))
		if len(fields) < 4 {
			return false
		}
		if fields[3] == strconv.Itoa(session) {
			return true
		}
		pid, _ = strconv.Atoi(fields[1])
	}
	return false
}
