//go:build go1.24 && !linux

package wrapper

import "sync/atomic"

// persistentSlots returns in-memory slots. Only containers need slots that survive a crash.
func persistentSlots(_ string, count int) []atomic.Uint64 { return make([]atomic.Uint64, count) }
