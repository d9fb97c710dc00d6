package s3

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// issuer stands in for STS, the container agents and the instance metadata service, on 127.0.0.1. The bucket
// accepts only its credentials, whose key and session token hold their expiry.
type issuer struct {
	bucket         *Server
	url, tokenFile string
	lifetime       time.Duration
	token          atomic.Value // the only token that it accepts
	hung           atomic.Bool
}

func startIssuer(t *testing.T, lifetime time.Duration) *issuer {
	authorize := func(r *http.Request) bool {
		var expiry int64
		_, err := fmt.Sscanf(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential=key%d/", &expiry)
		if err != nil || r.Header.Get("X-Amz-Security-Token") != fmt.Sprint("private-session", expiry) {
			t.Errorf("a request without the issuer's credentials: %v", r.Header)
		}
		return time.Now().Unix() < expiry
	}
	s := &issuer{bucket: Start(t), tokenFile: filepath.Join(t.TempDir(), "token"), lifetime: lifetime}
	s.bucket.Authorize.Store(&authorize)
	useEndpoint(t, s.bucket.URL)
	s.rotate(t, "private-first-token")
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

func (s *issuer) rotate(t *testing.T, token string) {
	s.token.Store(token)
	proc.Must(t, os.WriteFile(s.tokenFile, []byte(token+"\n"), 0o600))
}

func (s *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for s.hung.Load() && r.Context().Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	const roles = "GET /latest/meta-data/iam/security-credentials/"
	token, expiry := s.token.Load(), time.Now().Add(s.lifetime)
	route, inSession := r.Method+" "+r.URL.Path, r.Header.Get("X-Aws-Ec2-Metadata-Token") == token
	switch {
	case route == "POST /" && r.PostFormValue("Action") == "AssumeRoleWithWebIdentity" && r.PostFormValue("WebIdentityToken") == token &&
		r.PostFormValue("RoleArn") == "role" && r.PostFormValue("RoleSessionName") != "":
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>key%d</AccessKeyId><SecretAccessKey>private-key</SecretAccessKey><SessionToken>private-session%[1]d</SessionToken>
			<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, expiry.Unix(), expiry.Format(time.RFC3339))
	case route == "PUT /latest/api/token" && r.Header.Get("X-Aws-Ec2-Metadata-Token-Ttl-Seconds") != "":
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, token)
	case route == roles && inSession:
		fmt.Fprint(w, "role")
	case route == roles+"role" && inSession, route == "GET /task", route == "GET /pod" && r.Header.Get("Authorization") == token:
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": "key%d", "SecretAccessKey": "private-key", "Token": "private-session%[1]d", "Expiration": %q}`, expiry.Unix(), expiry.Format(time.RFC3339))
	default:
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<ErrorResponse><Error><Code>AccessDenied</Code><Message>%s</Message></Error></ErrorResponse>", r.PostFormValue("WebIdentityToken"))
	}
}

func TestCredentialSources(t *testing.T) {
	for name, c := range map[string]struct{ source, endpoint, env string }{
		"web identity": {"web-identity", "", "AWS_ENDPOINT_URL_STS=$url AWS_WEB_IDENTITY_TOKEN_FILE=$file AWS_ROLE_ARN=role"},
		"ECS":          {"container", "$url", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/task"},
		"Pod Identity": {"container", "", "AWS_CONTAINER_CREDENTIALS_FULL_URI=$url/pod AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=$file"},
		"instance":     {"instance", "$url", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := startIssuer(t, time.Hour)
			expand := strings.NewReplacer("$url", s.url, "$file", s.tokenFile).Replace
			for v := range strings.FieldsSeq(c.env) {
				name, value, _ := strings.Cut(v, "=")
				t.Setenv(name, expand(value))
			}
			bucket, err := store.NewS3("s3://"+Bucket, store.S3Config{Credentials: c.source, CredentialsEndpoint: expand(c.endpoint)})
			proc.Must(t, err)
			proc.Must(t, begin(t.Context(), t, bucket, "a", []byte("x")).Commit())
		})
	}
}

func TestNodeWithWebIdentity(t *testing.T) {
	s := startIssuer(t, 6*time.Second)
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", s.tokenFile)
	t.Setenv("AWS_ROLE_ARN", "role")
	const place = "s3://" + Bucket + "/kv"
	flags := []string{"--s3-credentials", "web-identity", "--s3-credentials-endpoint", s.url}
	s.hung.Store(true)
	n := proc.StartCluster(t, 1, append(flags, "--backup-to", place, "--backup-every", "2s")...).Leader()
	n.MustDo("SET", "k", "v")
	awaitPersistence(t, n, "s3_credentials_expire_time:0")
	s.hung.Store(false)
	awaitArchived(t, n)

	s.token.Store("revoked")
	awaitPersistence(t, n, `s3_credentials_last_error:cannot get S3 credentials from `+s.url+` (web-identity): HTTP status 403: "AccessDenied: (redacted)"`)
	n.MustDo("SET", "k2", "v")
	shown := fmt.Sprint(n.MustDo("CONFIG", "GET", "*"), n.MustDo("INFO", "everything"))
	s.rotate(t, "private-second-token")
	awaitPersistence(t, n, "s3_credentials_last_error:")
	awaitArchived(t, n)
	if shown += n.LogTail(1000); strings.Contains(shown, "private-") || !strings.Contains(shown, "AccessDenied") {
		t.Errorf("the node shows:\n%s", shown)
	}

	s.bucket.prints(t, "2 keys", append([]string{"backup", place + "/manual.rdb", "--node", n.RESP}, flags...)...)
	s.bucket.prints(t, "2 keys", append([]string{"restore", place + "/manual.rdb", "--dry-run"}, flags...)...)
	s.bucket.prints(t, "2 keys", append([]string{"restore", place, "--dry-run"}, flags...)...)
	s.bucket.prints(t, "2 keys", append([]string{"verify", place + "/manual.rdb"}, flags...)...)
	s.bucket.prints(t, "k2", append([]string{"log", "--archive", place}, flags...)...)
}
