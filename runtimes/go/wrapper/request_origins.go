//go:build go1.24

package wrapper

import (
	"net/http"
	"strings"
)

// Classifies a request as internal or public from its headers. No I/O.
//
// runtimes/python/wrapper/request_origins.py explains how Knative forwards these headers. This file avoids regular
// expressions, because one match would cost as much as the rest of the wrapper.

const (
	originalHost      = "K-Original-Host"
	maxHostCharacters = 300
)

// origin is where a request comes from.
type origin int

const (
	unknownOrigin origin = iota
	internalOrigin
	// publicOrigin is a public address that the function serves.
	publicOrigin
)

var loopback = map[string]bool{"localhost": true, "127.0.0.1": true, "[::1]": true, "::1": true}

// origins are the hosts of one function.
type origins struct {
	// sharedDomain is the domain of all public functions; empty for a private function.
	sharedDomain string
	publicHosts  map[string]bool
	// namePart is the function's name between hyphens.
	namePart, namespace string
}

func newOrigins(settings settings, getenv func(string) string) origins {
	hosts := origins{
		publicHosts: map[string]bool{},
		namePart:    strings.ToLower("-" + settings.functionName + "-"),
		namespace:   strings.ToLower(settings.functionNamespace),
	}
	authority := getenv("FUNCTION_PUBLIC_URL")
	if _, rest, hasScheme := strings.Cut(authority, "://"); hasScheme {
		authority = rest
	}
	authority, _, _ = strings.Cut(authority, "/")
	_, hosts.sharedDomain, _ = strings.Cut(hostName(authority), ".")
	for _, host := range strings.Fields(authority + " " + strings.ReplaceAll(getenv("FUNCTION_EXTRA_HOSTS"), ",", " ")) {
		hosts.publicHosts[hostName(host)] = true
	}
	return hosts
}

// requestedHost returns the host that the client asked for.
func requestedHost(request *request) string {
	if original := request.header[originalHost]; original != nil {
		return hostName(original[0])
	}
	return hostName(request.head.Host)
}

// classify returns the origin of a request.
func (o *origins) classify(request *request) origin {
	switch host := requestedHost(request); {
	case o.publicHosts[host] && host != "*":
		return publicOrigin
	case o.isInternal(host, request.header):
		return internalOrigin
	case o.publicHosts["*"]:
		return publicOrigin
	}
	return unknownOrigin
}

func (o *origins) isInternal(host string, header http.Header) bool {
	switch forwardedFor := header["X-Forwarded-For"]; {
	case header[originalHost] != nil || len(host) > maxHostCharacters:
		return false
	case forwardedFor == nil:
		return isDirectHost(host) || o.isClusterHost(host)
	case header["K-Kubelet-Probe"] != nil || strings.HasPrefix(header.Get("User-Agent"), "kube-probe/"):
		return false // queue-proxy has not restored the host, so it proves nothing
	default:
		isPortForward := loopback[host] && loopback[forwardedFor[0]]
		return isPortForward || o.isClusterHost(host)
	}
}

// isClusterHost accepts any Service's name, or in other cluster domains and locally the function's own, with a tag or not.
func (o *origins) isClusterHost(host string) bool {
	if !isDomainName(host) {
		return false
	}
	if strings.HasSuffix(host, ".svc") || strings.HasSuffix(host, ".svc.cluster.local") {
		return true
	}
	label, rest, _ := strings.Cut(host, ".")
	namespace, domain, _ := strings.Cut(rest, ".")
	isClusterDomain := domain == "" || domain == "localhost" || strings.HasPrefix(domain, "svc.")
	return isClusterDomain && namespace == o.namespace && strings.Contains("-"+label+"-", o.namePart)
}

// isDirectHost accepts an IP address or a name without a domain, as probes, Prometheus, Jobs and port-forwards send.
func isDirectHost(host string) bool {
	return !strings.Contains(host, ".") || strings.Trim(host, "0123456789.") == "" || host[0] == '[' && host[len(host)-1] == ']'
}

// isDomainName reports whether text contains only the characters of a plain lowercase domain name.
func isDomainName(text string) bool {
	return strings.Trim(text, "abcdefghijklmnopqrstuvwxyz0123456789_.-") == ""
}

// hostName returns a host in lower case, without its port and its final dot.
func hostName(host string) string {
	if name, hasPort := strings.CutSuffix(strings.TrimRight(host, "0123456789"), ":"); hasPort {
		host = name
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}
