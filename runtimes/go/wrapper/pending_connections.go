//go:build go1.24

package wrapper

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"net"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// Detects connection attempts that get no response, as happens when a network policy drops packets.
//
// The scan runs while an invocation is slow, because the socket is already closed when a timeout error is returned. A
// scan takes up to 30 ms on a large node, because Linux walks its entire connection table.

// minScanInterval and maxScanInterval bound the backoff between scans.
const minScanInterval, maxScanInterval = 250 * time.Millisecond, 4 * time.Second

// synSent is the state of such a connection in Linux's list of sockets.
const synSent = "02"

// pendingConnection is a connection attempt. until is when the entry expires, or zero while it is still pending.
type pendingConnection struct {
	address string
	until   time.Time
}

// ownPort is the port to which the wrapper sends invocation records. Those connections are not the handler's.
var ownPort uint64

var lastPending atomic.Pointer[pendingConnection]

// watchConnections scans for pending connections. isSlow reports whether an invocation has run since the last check.
func watchConnections(isSlow func() bool) {
	for interval := minScanInterval; ; {
		time.Sleep(interval)
		address := ""
		if isSlow() {
			interval, address = min(2*interval, maxScanInterval), scanPending()
		} else {
			interval = minScanInterval
		}
		if last := lastPending.Load(); address != "" {
			lastPending.Store(&pendingConnection{address: address})
		} else if last != nil && last.until.IsZero() {
			lastPending.Store(&pendingConnection{last.address, time.Now().Add(minScanInterval)})
		}
	}
}

// pendingAddress returns the address and port of a connection that is or just was pending, or "" if there is none.
func pendingAddress() string {
	if last := lastPending.Load(); last != nil && (last.until.IsZero() || time.Now().Before(last.until)) {
		return last.address
	}
	return ""
}

func scanPending() string {
	for _, name := range []string{"tcp", "tcp6"} {
		list, _ := os.ReadFile("/proc/self/net/" + name) // Linux only
		for row := range bytes.Lines(list) {
			if !bytes.Contains(row, []byte(" "+synSent+" ")) {
				continue
			}
			// Field 3 is the remote address, field 4 the state and field 10 the inode.
			fields := strings.Fields(string(row))
			if fields[3] != synSent || !isOwnSocket(fields[9]) {
				continue
			}
			host, number, _ := strings.Cut(fields[2], ":")
			address, _ := hex.DecodeString(host)
			for word := address; len(word) > 0; word = word[4:] {
				binary.BigEndian.PutUint32(word, binary.NativeEndian.Uint32(word))
			}
			port, _ := strconv.ParseUint(number, 16, 16)
			if port == ownPort {
				continue
			}
			return net.JoinHostPort(net.IP(address).String(), strconv.FormatUint(port, 10))
		}
	}
	return ""
}

// isOwnSocket reports whether this process owns a socket. Other processes may share its network namespace.
func isOwnSocket(inode string) bool {
	files, _ := os.ReadDir("/proc/self/fd")
	for _, file := range files {
		if target, _ := os.Readlink("/proc/self/fd/" + file.Name()); target == "socket:["+inode+"]" {
			return true
		}
	}
	return false
}
