//go:build go1.24

package wrapper

import (
	"errors"
	"net/http"
	"reflect"
	"regexp"
	"sync"
)

// Recognizes the temporary errors of common client libraries by their codes, without importing them.
// Such lists are never complete, so these are closed. For other libraries, there is `retries: {errors: all}`.
//
// Most libraries put the code into the error's text. Only that text is left when the error comes from a program
// behind the proxy. The patterns are compiled at the first error, to keep cold starts fast.

const jsonRPCLimitExceeded = -32005

var transientText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(
		// A lost connection, a read-only server after a failover, a conflict, too many clients, or a shutdown.
		`\(SQLSTATE (080..|25006|40001|40P01|53300|55P03|57P0[1235])\)|(^|: )conn closed$` +
			`|\bError (1040|1053|1203|1205|1213|1836|1927|4031)( \(\w{5}\))?: |(^|: )invalid connection$` + // MySQL
			`|(^|: )(BUSY|CLUSTERDOWN|LOADING|MASTERDOWN|READONLY|TRYAGAIN|ERR max number of clients) |redis: connection pool timeout` +
			`|rpc error: code = (Aborted|DeadlineExceeded|ResourceExhausted|Unavailable) ` +
			`|response error StatusCode: (408|429|5\d\d),` + // AWS, which sends most of the following with status 400
			`|\b(\w*(Throttl|ThroughputExceeded)|RequestLimitExceeded|RequestTimeout|SlowDown|TooManyRequests|Transaction(Conflict|InProgress))\w*: `)
})

// hasTransientCode reports whether a server has said that the same request may succeed later.
func hasTransientCode(err error) bool {
	var database interface{ SQLState() string }
	if errors.As(err, &database) {
		return transientText().MatchString("(SQLSTATE " + database.SQLState() + ")")
	}
	var rpcErr interface{ ErrorCode() int }
	if errors.As(err, &rpcErr) && rpcErr.ErrorCode() == jsonRPCLimitExceeded {
		return true
	}
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		if isTransientStatus(readHTTPStatus(cause)) {
			return true
		}
	}
	return transientText().MatchString(err.Error())
}

// readHTTPStatus returns the status in the error of an HTTP API's client, or 0.
func readHTTPStatus(err error) int {
	switch typed := err.(type) {
	case interface{ HTTPStatusCode() int }:
		return typed.HTTPStatusCode()
	case interface{ StatusCode() int }:
		return typed.StatusCode()
	}
	value := reflect.Indirect(reflect.ValueOf(err))
	for index := 0; value.Kind() == reflect.Struct && index < value.NumField(); index++ {
		if name := value.Type().Field(index).Name; (name == "StatusCode" || name == "HTTPStatusCode") && value.Field(index).CanInt() {
			return int(value.Field(index).Int())
		}
	}
	return 0
}

func isTransientStatus(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500
}
