//go:build go1.24

package wrapper

// The size limits of the platform. automation/events/size_limits.py defines and explains them.
const (
	// maxEventBytes limits an event that a function publishes.
	maxEventBytes = 10*1024*1024 + 64*1024
	// maxResultBytes limits a handler's result for an event.
	maxResultBytes = 8176 * 1024
	// maxDeliveryBytes limits a request's body, also after decompression.
	maxDeliveryBytes = maxEventBytes + 16*1024
	// maxHeaderBytes limits the request line and headers together.
	maxHeaderBytes = 256 * 1024
)
