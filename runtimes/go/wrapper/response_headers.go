//go:build go1.24

package wrapper

import (
	"net/http"
	"slices"
	"strings"
)

// filterHeaders removes the response headers that a public function must not send.
func filterHeaders(header http.Header, admitted admission) {
	if !admitted.isPreflight && admitted.sharedDomain == "" {
		return
	}
	for name, values := range header { // an application may have set names in any letter case
		if admitted.isPreflight {
			if lower := strings.ToLower(name); lower != "allow" && lower != "vary" && !strings.HasPrefix(lower, "access-control-") {
				delete(header, name)
			}
		} else if strings.EqualFold(name, "Set-Cookie") {
			header[name] = slices.DeleteFunc(values, func(cookie string) bool { return isShared(cookie, admitted.sharedDomain) })
			if len(header[name]) < len(values) {
				logger("wrapper").Warn("dropped a cookie for the domain that all functions share; remove its Domain attribute")
			}
		}
	}
	if admitted.isPreflight {
		// The response ends with its headers, but the application may keep running. Close the connection so that no
		// request waits.
		header.Set("Content-Length", "0")
		header.Set("Connection", "close")
	}
}

// isShared reports whether a browser may send a cookie to other functions.
func isShared(cookie, sharedDomain string) bool {
	for _, attribute := range strings.Split(strings.ToLower(cookie), ";")[1:] {
		if name, value, _ := strings.Cut(attribute, "="); strings.TrimSpace(name) == "domain" {
			domain := strings.Trim(value, " \t.")
			// Browsers decode escapes and Unicode in a domain, so only plain names can be compared.
			if !isDomainName(domain) || strings.HasSuffix("."+sharedDomain, "."+domain) {
				return true
			}
		}
	}
	return false
}
