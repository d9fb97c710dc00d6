package console

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/internal/browser"
)

// sessionHeader carries the session token, or "none". A page from another origin can send it only
// after a CORS preflight, which always fails.
const sessionHeader = "Console-Session"

var (
	errCrossOrigin = &apiError{http.StatusForbidden, "only the console's own pages may use this path"}
	errUnknownHost = &apiError{http.StatusForbidden, "this node does not know the host name in the URL or in the Origin header, so it refuses access without a password; " +
		"use its IP address, add the name to --http-hosts, or log in to the console as a user who has a password"}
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

// rejectsAPIRequest extends the host check to the HTTP API. Other clients than browsers may use any
// name, unless the operator has listed the node's names.
func (c *Console) rejectsAPIRequest(r *http.Request) bool {
	switch path := r.URL.Path; {
	case len(c.Hosts) > 0 && c.mayBeRebound(r) && c.Users.Open():
		return true
	case path == "/healthz", path == "/readyz", path == "/safe-to-stop": // public, and uptime monitors pose as browsers
		return false
	}
	return fromBrowser(r) && c.mayBeRebound(r) && (c.Users.Open() || c.namesPasswordlessUser(r))
}

// fromBrowser reports whether r looks like a browser's request. Over plain HTTP, a page's GET to its own
// origin has neither Origin nor Sec-Fetch headers, and some browsers let the page replace User-Agent. It
// cannot remove Accept-Language and Accept-Encoding, or add Sec-Fetch-Mode, which Node's fetch sends.
func fromBrowser(r *http.Request) bool {
	has := func(name string) bool { return r.Header[name] != nil }
	return has("Origin") || has("Sec-Fetch-Site") ||
		has("Accept-Language") && has("Accept-Encoding") && !has("Sec-Fetch-Mode") ||
		browser.HasUserAgent(r)
}

// namesPasswordlessUser reports whether r logs in to the API as a user who accepts any password.
func (c *Console) namesPasswordlessUser(r *http.Request) bool {
	user, _, named := r.BasicAuth()
	if !named {
		_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		user, _, named = strings.Cut(strings.TrimSpace(token), ":")
	}
	_, passwordless := c.Users.Fingerprint(user)
	return named && passwordless
}
