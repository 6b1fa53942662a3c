//go:build go1.24

package wrapper

import (
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
)

// Determines the address and scheme of a request's client. runtimes/python/wrapper/clients.py explains the rules.

const (
	forwardedFor   = "X-Forwarded-For"
	forwardedProto = "X-Forwarded-Proto"
	unknownAddress = "0.0.0.0"
)

// otherAddressHeaders are read by frameworks in preference to X-Forwarded-For.
var otherAddressHeaders = []string{"Forwarded", "X-Real-Ip", "True-Client-Ip", "X-Client-Ip"}

type clients struct {
	// trustedHeader is the header in which the gateway puts the client's address; empty: none.
	trustedHeader            string
	publicScheme, publicHost string
}

func newClients(getenv func(string) string) clients {
	scheme, rest, _ := strings.Cut(getenv("FUNCTION_PUBLIC_URL"), "://")
	authority, _, _ := strings.Cut(rest, "/")
	return clients{getenv("FUNCTION_CLIENT_ADDRESS_HEADER"), scheme, hostName(authority)}
}

// identify corrects the forwarding headers of a request, and sets its RemoteAddr and TLS fields to match.
func (c clients) identify(request *request, isInternal bool) {
	host := requestedHost(request)
	if c.publicHost != "" && host == c.publicHost {
		request.setHeader(forwardedProto, c.publicScheme)
	}
	if request.header.Get(forwardedProto) == "https" {
		request.head.TLS = &tls.ConnectionState{HandshakeComplete: true, ServerName: host}
	}
	if request.header[forwardedFor] == nil {
		return
	}
	address, _ := lastAddress(request.header.Get(forwardedFor))
	if reported, isValid := lastAddress(request.header.Get(c.trustedHeader)); isValid && (reported == address || !isInternal) {
		address = reported
		for _, name := range otherAddressHeaders {
			if !strings.EqualFold(name, c.trustedHeader) {
				request.setHeader(name, "")
			}
		}
		request.setHeader(forwardedFor, address.String())
	} else if !address.IsValid() || address.IsLoopback() && !loopback[host] {
		address = netip.MustParseAddr(unknownAddress)
		request.setHeader(forwardedFor, request.header.Get(forwardedFor)+", "+unknownAddress)
	}
	request.head.RemoteAddr = net.JoinHostPort(address.String(), "0")
}

// lastAddress returns the last entry of a comma-separated list, and whether it is an IP address.
func lastAddress(entries string) (netip.Addr, bool) {
	address, err := netip.ParseAddr(strings.TrimSpace(entries[strings.LastIndex(entries, ",")+1:]))
	return address, err == nil
}
