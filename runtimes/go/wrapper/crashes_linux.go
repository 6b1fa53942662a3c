//go:build go1.24

package wrapper

import (
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// persistentSlots returns slots that are mapped to a new file, so that they survive a crash. Writing to mapped memory
// is nearly free, while a file write would add 10% to an invocation. If the file cannot be mapped, the slots are in
// memory only.
func persistentSlots(path string, count int) []atomic.Uint64 {
	inMemory := make([]atomic.Uint64, count)
	_ = os.Remove(path)
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return inMemory
	}
	defer file.Close()
	size := 8 * count
	// A sparse file would crash the process when the disk is full.
	if _, err := file.Write(make([]byte, size)); err != nil {
		return inMemory
	}
	mapped, err := syscall.Mmap(int(file.Fd()), 0, size, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return inMemory
	}
	return unsafe.Slice((*atomic.Uint64)(unsafe.Pointer(&mapped[0])), count)
}
