//go:build go1.24

package wrapper

import (
	"os"
	"runtime/debug"
	"strconv"
	"strings"
)

// limitMemory sets the garbage collector's soft limit from the container's memory limit. By default the heap grows to
// twice the live data, which can exceed that limit. GOMEMLIMIT takes precedence.
func limitMemory() {
	limit, err := os.ReadFile("/sys/fs/cgroup/memory.max")
	if err != nil || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if size, err := strconv.ParseInt(strings.TrimSpace(string(limit)), 10, 64); err == nil { // it may be `max`
		debug.SetMemoryLimit(size / 10 * 9)
	}
}
