package store

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// recordingTransport answers every request itself, with an empty listing.
type recordingTransport struct{ hosts []string }

func (t *recordingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	t.hosts = append(t.hosts, r.URL.Host)
	body := "<ListBucketResult/>"
	if r.URL.Query().Has("location") {
		body = "<LocationConstraint>eu-west-1</LocationConstraint>"
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
}

func TestS3ContactsOnlyItsEndpoint(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_DEFAULT_REGION", "")
	for _, c := range []struct{ endpoint, region, want string }{
		{"s3.example.com:9000", "", "s3.example.com:9000"},
		{"s3.eu-west-1.amazonaws.com", "", "bucket.s3.eu-west-1.amazonaws.com"},
		{"s3.dualstack.eu-west-1.amazonaws.com", "", "bucket.s3.dualstack.eu-west-1.amazonaws.com"},
		{"s3.amazonaws.com", "eu-west-1", "bucket.s3.eu-west-1.amazonaws.com"},
		{"s3-eu-west-1.amazonaws.com", "", "bucket.s3.eu-west-1.amazonaws.com"},
		{"s3.eu-west-1.amazonaws.com", "us-west-2", ""},
	} {
		t.Setenv("AWS_REGION", c.region)
		mock := &recordingTransport{}
		s, err := newS3("s3://bucket", S3Config{Endpoint: "https://" + c.endpoint}, mock, mock)
		must(t, err)
		_, err = s.List(t.Context(), "")
		if got := strings.Join(slices.Compact(mock.hosts), " "); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%s in the region %q: contacted %q, want %q; error: %v", c.endpoint, c.region, got, c.want, err)
		}
	}
}

func TestS3TakesOnlyStaticKeys(t *testing.T) {
	dir := t.TempDir()
	file, ran := filepath.Join(dir, "credentials"), filepath.Join(dir, "ran")
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	t.Setenv("AWS_CONFIG_FILE", file)
	profiles := "[process]\ncredential_process = touch " + ran + "\n[static]\naws_access_key_id = id\naws_secret_access_key = secret\n"
	must(t, os.WriteFile(file, []byte(profiles), 0o600))
	for profile, want := range map[string]bool{"process": false, "static": true, "absent": false} {
		t.Setenv("AWS_PROFILE", profile)
		if _, err := newS3("s3://bucket", S3Config{Endpoint: "https://s3.example.com"}, &recordingTransport{}, &recordingTransport{}); (err == nil) != want {
			t.Errorf("profile %s: %v", profile, err)
		}
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("the credential_process was run")
	}
}
