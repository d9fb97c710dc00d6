package console

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// sessionHeader carries the session token, or "none". A page from another origin can send it only
// after a CORS preflight, which always fails.
const sessionHeader = "Console-Session"

var (
	errCrossOrigin = &apiError{http.StatusForbidden, "only the console's own pages may use this path"}
	errUnknownHost = &apiError{http.StatusForbidden, "this node does not know the host name in this URL, so it refuses access without a password; " +
		"use its IP address, add the name to --http-hosts, or log in as a user who has a password"}
)

// sameOrigin reports whether r cannot have come from another origin's page. It does not compare
// Origin with Host, which a reverse proxy may have rewritten.
func sameOrigin(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return r.Header.Get(sessionHeader) != "" && (site == "" || site == "same-origin")
}

// mayBeRebound reports whether r may come from a foreign page whose DNS name was pointed at this
// node. Such a page knows no password, so this matters only for access without one. Over TLS, the
// browser has already checked the name against the node's certificate.
func (c *Console) mayBeRebound(r *http.Request) bool {
	if c.Secure {
		return false
	}
	if origin := r.Header.Get("Origin"); origin != "" {
		if u, err := url.Parse(origin); err != nil || !c.knowsHost(u.Host) {
			return true
		}
	}
	return !c.knowsHost(r.Host)
}

// knowsHost reports whether an attacker cannot control what the host of hostport resolves to. The
// port is ignored, because a port-forward changes it.
func (c *Console) knowsHost(hostport string) bool {
	name := hostname(hostport)
	if _, err := netip.ParseAddr(name); err == nil || name == "localhost" || strings.HasSuffix(name, ".localhost") {
		return true
	}
	matches := func(known string) bool { return hostname(known) == name }
	return name != "" && (matches(c.Advertised) || slices.ContainsFunc(c.Hosts, matches))
}

func hostname(hostport string) string {
	return strings.ToLower(strings.TrimSuffix((&url.URL{Host: hostport}).Hostname(), "."))
}

// rejectsAPIRequest extends the host check to the HTTP API of a node without a password. It does so
// only if the operator has listed the node's names, because API clients may use any name.
func (c *Console) rejectsAPIRequest(r *http.Request) bool {
	return len(c.Hosts) > 0 && c.mayBeRebound(r) && c.Users.Open()
}
