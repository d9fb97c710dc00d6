// Package browser recognizes the HTTP requests that a web browser sends, and those that a page of another origin may have
// caused. It knows nothing about routes or users.
package browser

import (
	"net/http"
	"net/url"
	"strings"
)

// HasUserAgent reports whether r has the User-Agent of a browser.
func HasUserAgent(r *http.Request) bool {
	agent := r.UserAgent()
	return strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell/") && !strings.Contains(agent, "(compatible;")
}

var protection = http.NewCrossOriginProtection()

// MayBeCrossOrigin reports whether a page of another origin may have sent r, with any method. Such a page cannot read the
// response, but it learns from an image's or script's events whether the request has succeeded.
func MayBeCrossOrigin(r *http.Request) bool {
	if r.Header.Get("Sec-Fetch-Site") != "" || r.Header.Get("Origin") != "" {
		asPost := *r
		asPost.Method = http.MethodPost // Check allows every GET
		return protection.Check(&asPost) != nil
	}
	// Over plain HTTP to another host than localhost, a browser's GET has neither header, so the request must show where it
	// comes from. Another origin can omit the Referer but cannot forge it. To set User-Agent or a token, it needs a CORS
	// preflight, which fails. Basic credentials show nothing, because the browser adds those that it has cached.
	scheme, _, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if isGet := r.Method == http.MethodGet || r.Method == http.MethodHead; !isGet || !HasUserAgent(r) || strings.EqualFold(scheme, "Bearer") {
		return false
	}
	referer, err := url.Parse(r.Referer())
	return err != nil || referer.Host == "" || referer.Host != r.Host
}
