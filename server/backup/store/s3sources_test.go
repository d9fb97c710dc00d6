package store

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// storeWithSource returns a store whose bucket accepts only the access key "key". Neither transport dials.
func storeWithSource(t *testing.T, source string, serve http.HandlerFunc) *S3 {
	bucket := func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=key/") {
			w.WriteHeader(http.StatusForbidden)
		}
	}
	config := S3Config{"https://s3.test", source, "https://source.test/prefix", slog.New(slog.DiscardHandler)}
	s, err := newS3("s3://bucket", config, handlerTransport(bucket), handlerTransport(serve))
	must(t, err)
	return s
}

func TestContainerCredentialsWithoutExpiration(t *testing.T) {
	useEnv(t, "")
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		s := storeWithSource(t, container, func(w http.ResponseWriter, _ *http.Request) {
			if asked.Add(1) == 1 {
				fmt.Fprint(w, `{"AccessKeyId": "key", "SecretAccessKey": "s"}`)
			}
		})
		for range 2 {
			must(t, s.Put(t.Context(), "a", nil))
			time.Sleep(24 * time.Hour)
		}
		if st := s.Credentials(); !st.Expires.IsZero() || asked.Load() == 1 {
			t.Errorf("got %+v after %d requests, want no expiry and a refresh", st, asked.Load())
		}
		time.Sleep(time.Minute) // for a refresh in flight
	})
}

func TestInstanceCredentialsOutliveTheirSource(t *testing.T) {
	useEnv(t, "")
	synctest.Test(t, func(t *testing.T) {
		const roles = "/prefix/latest/meta-data/iam/security-credentials/"
		var down atomic.Bool
		expiry := time.Now().Add(testLifetime).Format(time.RFC3339)
		source := func(w http.ResponseWriter, r *http.Request) {
			switch {
			case down.Load():
				w.WriteHeader(http.StatusServiceUnavailable)
			case r.Method == http.MethodPut:
				w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
				fmt.Fprint(w, testToken)
			case r.URL.Path == roles:
				fmt.Fprint(w, "role")
			case r.URL.Path == roles+"role":
				fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "key", "SecretAccessKey": "s", "Expiration": %q}`, expiry)
			}
		}
		s := storeWithSource(t, instance, source)
		must(t, s.Put(t.Context(), "a", nil))
		down.Store(true)
		for range 2 {
			time.Sleep(2 * testLifetime)
			must(t, s.Put(t.Context(), "a", nil))
		}
		if got := s.Credentials().Error; !strings.Contains(got, "503") {
			t.Errorf("the status is %q", got)
		}
		time.Sleep(time.Minute) // for a refresh in flight

		down.Store(false) // an impaired source hands out expired credentials
		must(t, storeWithSource(t, instance, source).Put(t.Context(), "a", nil))
	})
}

// One server on loopback is both the bucket and the container agent.
func TestCABundle(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			fmt.Fprint(w, `{"AccessKeyId": "key", "SecretAccessKey": "s", "Expiration": "2999-01-01T00:00:00Z"}`)
		}
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	bundle := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(bundle, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for path, want := range map[string]string{bundle: "<nil>", "": "certificate", "TOKEN": "has no PEM certificate", bundle + ".missing": "invalid AWS_CA_BUNDLE"} {
		useEnv(t, "AWS_CA_BUNDLE="+path)
		s, err := NewS3("s3://bucket", S3Config{Endpoint: server.URL, Credentials: container, CredentialsEndpoint: server.URL})
		if err == nil {
			err = s.Put(t.Context(), "a", nil)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %q: got %v, want %s", path, err, want)
		}
	}
}
