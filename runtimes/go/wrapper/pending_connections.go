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

// Connections that nobody answers: what a cluster's policies close stays silent.
//
// They are looked for while a call takes long: an error that came for lack of an answer has closed its own. A look costs up
// to 30 ms on a large node, as Linux goes through a table of all connections that there may be.

// firstPause and longestPause are between looks: the longer a call has taken, the longer it will.
const firstPause, longestPause = 250 * time.Millisecond, 4 * time.Second

// synSent is the state of such a connection in Linux's list of sockets.
const synSent = "02"

// pendingConnection is one, and until when it counts; zero while it still waits, however long the next look takes.
type pendingConnection struct {
	address string
	until   time.Time
}

var lastPending atomic.Pointer[pendingConnection]

// watchConnections looks for them; isSlow says whether a call has run since it was asked before.
func watchConnections(isSlow func() bool) {
	for pause := firstPause; ; {
		time.Sleep(pause)
		address := ""
		if isSlow() {
			pause, address = min(2*pause, longestPause), pending()
		} else {
			pause = firstPause
		}
		if last := lastPending.Load(); address != "" {
			lastPending.Store(&pendingConnection{address: address})
		} else if last != nil && last.until.IsZero() {
			lastPending.Store(&pendingConnection{last.address, time.Now().Add(firstPause)})
		}
	}
}

// unanswered returns the address and port of a connection that waits for an answer, or did just now; else nothing.
func unanswered() string {
	if last := lastPending.Load(); last != nil && (last.until.IsZero() || time.Now().Before(last.until)) {
		return last.address
	}
	return ""
}

func pending() string {
	for _, name := range []string{"tcp", "tcp6"} {
		list, _ := os.ReadFile("/proc/self/net/" + name) // which only Linux has
		for row := range bytes.Lines(list) {
			if !bytes.Contains(row, []byte(" "+synSent+" ")) {
				continue
			}
			// The other side is the third of them, the state the fourth and the inode the tenth.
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
			return net.JoinHostPort(net.IP(address).String(), strconv.FormatUint(port, 10))
		}
	}
	return ""
}

// isOwnSocket says whether this process has a socket: others may share its network.
func isOwnSocket(inode string) bool {
	files, _ := os.ReadDir("/proc/self/fd")
	for _, each := range files {
		if target, _ := os.Readlink("/proc/self/fd/" + each.Name()); target == "socket:["+inode+"]" {
			return true
		}
	}
	return false
}
