package store

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
)

// minio-go rewrites AWS's legacy endpoints to the equivalent regional endpoints.
var (
	legacyEndpoint   = regexp.MustCompile(`^s3(-external-1|-[a-z]{2}-[a-z-]+-[0-9])?\.amazonaws\.com$`)
	regionalEndpoint = regexp.MustCompile(`^s3\.[a-z0-9-]+\.amazonaws\.com$`)
)

// pinnedTransport rejects requests to any host other than the endpoint and its bucket subdomain.
// For AWS, minio-go derives the host from the region and falls back to us-east-1 for unknown
// regions.
type pinnedTransport struct {
	next             http.RoundTripper
	endpoint, bucket string // endpoint has no port
}

func (t pinnedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	host := r.URL.Hostname()
	if t.allows(host) || t.allows(strings.TrimPrefix(host, t.bucket+".")) {
		return t.next.RoundTrip(r)
	}
	if r.Body != nil {
		r.Body.Close()
	}
	return nil, fmt.Errorf("%s is not the S3 endpoint %s: the endpoint and AWS_REGION must both name the bucket's region", host, t.endpoint)
}

func (t pinnedTransport) allows(host string) bool {
	return strings.EqualFold(host, t.endpoint) || legacyEndpoint.MatchString(t.endpoint) && regionalEndpoint.MatchString(host)
}
