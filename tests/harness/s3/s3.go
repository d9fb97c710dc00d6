// Package s3 provides an in-process S3 server with one bucket. Its own tests cover backups to S3.
package s3

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Bucket is the name of the bucket.
const Bucket = "backups"

// Server is a running server.
type Server struct {
	URL string
	// RefuseParts makes the server reject the parts of multipart uploads.
	RefuseParts atomic.Bool
	// RefuseAll makes the server reject every request.
	RefuseAll atomic.Bool
	// Authorize, if set, makes the server reject the requests for which it returns false.
	Authorize atomic.Pointer[func(*http.Request) bool]

	tb      testing.TB
	handler http.Handler
}

// Start starts a server on 127.0.0.1. The test passes its URL to each client, or calls useEndpoint.
func Start(tb testing.TB) *Server {
	tb.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket(Bucket); err != nil {
		tb.Fatal(err)
	}
	s := &Server{tb: tb, handler: gofakes3.New(backend).Server()}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		authorize := s.Authorize.Load()
		if authorize != nil && !(*authorize)(r) || s.RefuseAll.Load() || s.RefuseParts.Load() && r.URL.Query().Has("partNumber") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		s.handler.ServeHTTP(w, r)
	}))
	tb.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

// resetEnvironment overrides all AWS environment variables, so that neither the tests nor their subprocesses can reach
// a server that they do not name.
func resetEnvironment() (err error) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "RAFTKV_S3_") {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test-secret",
		"AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_CONFIG_FILE": os.DevNull,
	} {
		err = errors.Join(err, os.Setenv(name, value))
	}
	return err
}

// useEndpoint makes url the default endpoint of a test that is not parallel.
func useEndpoint(tb testing.TB, url string) { tb.Setenv("AWS_ENDPOINT_URL", url) }

// Uploads returns how many uploads were begun, and neither completed nor aborted.
func (s *Server) Uploads() int {
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/"+Bucket+"?uploads", nil))
	return strings.Count(w.Body.String(), "<Upload>")
}
