package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// These tests never dial: every transport answers by itself.

const (
	testToken    = "header-of-the-token.payload-of-the-token"
	testLifetime = 20 * time.Minute
)

// useEnv replaces all AWS variables. The value TOKEN stands for a file that holds testToken.
func useEnv(t *testing.T, variables string) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for v := range strings.FieldsSeq("AWS_REGION=test AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull + " " + variables) {
		name, value, _ := strings.Cut(v, "=")
		if value == "TOKEN" {
			value = filepath.Join(t.TempDir(), "token")
			must(t, os.WriteFile(value, []byte(testToken+"\n"), 0o600))
		}
		t.Setenv(name, value)
	}
}

type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	res := w.Result()
	res.Request = r
	return res, r.Context().Err()
}

// mockCloud is a container agent, and a bucket that accepts only the agent's unexpired credentials.
type mockCloud struct {
	*S3
	t *testing.T

	mu      sync.Mutex
	fault   http.HandlerFunc // replaces the agent
	expires []time.Time      // by the number of the key
	asked   int
	lastKey int // that the bucket has seen
	log     strings.Builder
}

func runCloud(t *testing.T, test func(*testing.T, *mockCloud)) {
	useEnv(t, "AWS_ACCESS_KEY_ID=static AWS_SECRET_ACCESS_KEY=static AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=TOKEN")
	synctest.Test(t, func(t *testing.T) {
		c := &mockCloud{t: t}
		config := S3Config{"https://s3.test", container, "https://agent.test/private-task-path", slog.New(slog.NewTextHandler(&c.log, nil))}
		var err error
		c.S3, err = newS3("s3://bucket", config, handlerTransport(c.bucket), handlerTransport(c.agent))
		must(t, err)
		test(t, c)
		time.Sleep(time.Minute) // for a refresh in flight
	})
}

func (c *mockCloud) agent(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	if c.asked++; c.fault != nil {
		fault := c.fault
		c.mu.Unlock()
		fault(w, r)
		return
	}
	defer c.mu.Unlock()
	c.expires = append(c.expires, time.Now().Add(testLifetime))
	fmt.Fprintf(w, `{"AccessKeyId": "key%d", "SecretAccessKey": "s", "Token": "session%[1]d", "Expiration": %q}`,
		len(c.expires)-1, time.Now().Add(testLifetime).Format(time.RFC3339))
}

func (c *mockCloud) bucket(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := fmt.Sscanf(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential=key%d/", &c.lastKey)
	if err != nil || r.Header.Get("X-Amz-Security-Token") != fmt.Sprint("session", c.lastKey) || !time.Now().Before(c.expires[c.lastKey]) {
		c.t.Errorf("a request without valid credentials: %v", r.Header)
	}
	w.Header().Set("Etag", `"1"`)
	w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
	if r.Method == http.MethodGet { // one byte for each connection
		from := 0
		_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from)
		w.Header().Set("Content-Length", fmt.Sprint(3-from))
		fmt.Fprint(w, "abc"[from:][:1])
		return
	}
	fmt.Fprint(w, "<Result><Bucket>bucket</Bucket><UploadId>1</UploadId></Result>")
}

func (c *mockCloud) fail(fault http.HandlerFunc) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fault = fault
}

// putAfter makes a request after a pause, and returns once the refresh that it may have started is idle.
func (c *mockCloud) putAfter(pause time.Duration) (took time.Duration, err error) {
	time.Sleep(pause)
	began := time.Now()
	err = c.Put(c.t.Context(), "a", nil)
	synctest.Wait()
	return time.Since(began), err
}

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func TestCredentialsAreRefreshedEarly(t *testing.T) {
	runCloud(t, func(t *testing.T, c *mockCloud) {
		if time.Sleep(time.Hour); c.Credentials().Source != container || c.asked != 0 {
			t.Errorf("an unused store has asked %d times, and reports %+v", c.asked, c.Credentials())
		}
		for i, step := range []struct {
			pause time.Duration
			asked int
		}{{0, 1}, {testLifetime/2 - time.Second, 1}, {time.Second, 2}, {time.Second, 2}, {testLifetime - 2*time.Second, 3}} {
			_, err := c.putAfter(step.pause)
			if must(t, err); c.asked != step.asked {
				t.Errorf("step %d: asked %d times, want %d", i, c.asked, step.asked)
			}
		}
		if c.lastKey != 2 {
			t.Error("credentials were used in their last second")
		}
	})
}

func TestFailedRefreshKeepsValidCredentials(t *testing.T) {
	runCloud(t, func(t *testing.T, c *mockCloud) {
		_, err := c.putAfter(0)
		must(t, err)
		c.fail(hang)
		for range testLifetime/time.Minute - 1 {
			if took, err := c.putAfter(time.Minute); err != nil || took > 0 {
				t.Fatalf("with valid credentials a request took %v: %v", took, err)
			}
		}
		const want = "cannot get S3 credentials from https://agent.test (container)"
		if got := c.Credentials().Error; !strings.Contains(got, want) || strings.Count(c.log.String(), want) != 1 {
			t.Errorf("the status is %q, and the log:\n%s", got, &c.log)
		}
		if _, err := c.putAfter(time.Minute); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("after the expiry: %v", err)
		}
		if took, err := c.putAfter(0); err == nil || took > 0 {
			t.Errorf("during the backoff a request took %v: %v", took, err)
		}
		c.fail(nil)
		time.Sleep(maxRefreshDelay)
		c.Credentials()
		if synctest.Wait(); c.Credentials().Error != "" {
			t.Errorf("an idle store does not recover: %+v", c.Credentials())
		}
	})
}

func TestWaitForCredentialsIsCancelable(t *testing.T) {
	runCloud(t, func(t *testing.T, c *mockCloud) {
		c.fail(hang)
		began := time.Now()
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, _, err := c.Open(ctx, "a")
			if cancel(); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v", err)
			}
		}
		if took := time.Since(began); took != 2*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

func TestTransfersOutliveCredentials(t *testing.T) {
	runCloud(t, func(t *testing.T, c *mockCloud) {
		f, err := c.Create(t.Context(), "a", 0)
		must(t, err)
		defer f.Abort()
		in, _, err := c.Open(t.Context(), "a")
		must(t, err)
		defer in.Close()
		f.(*upload).partSize = 1
		for range 3 {
			time.Sleep(testLifetime)
			_, err := io.CopyN(f, in, 1)
			must(t, err)
		}
		time.Sleep(testLifetime)
		must(t, f.Commit())
	})
}

func TestBadCredentialResponses(t *testing.T) {
	for _, bad := range []struct {
		status     int
		body, want string
	}{
		{200, `{}`, "lacks the keys"},
		{200, `{"SecretAccessKey": "private"}`, "lacks the keys"},
		{200, `null`, "not a JSON document"},
		{200, `{"AccessKeyId": "a", "SecretAccessKey": "private", "Expiration": "1999-01-01T00:00:00Z"}`, "check this machine's clock"},
		{200, `{"Expiration": "private"}`, "not a JSON document"},
		{200, `{"Code": "AssumeRoleUnauthorizedAccess"}`, "AssumeRoleUnauthorizedAccess"},
		{200, strings.Repeat(" ", maxCredentialSize+1), "exceeds"},
		{307, "private", "HTTP status 307"},
		{400, `{"code": "Bad", "message": "no /private-task-path\n"}`, `"Bad: no /(redacted)\n"`},
		{403, "<ErrorResponse><Error><Code>Denied</Code><Message>" + testToken + "</Message></Error></ErrorResponse>", `"Denied: (redacted)"`},
		{403, "<Error><Code>Denied</Code><Message>" + testToken[:35] + "</Message></Error>", `"Denied: (redacted).(redacted)"`},
	} {
		runCloud(t, func(t *testing.T, c *mockCloud) {
			c.fail(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", "https://elsewhere.test")
				w.WriteHeader(bad.status)
				fmt.Fprint(w, bad.body)
			})
			_, err := c.putAfter(0)
			if got := fmt.Sprint(err); !strings.Contains(got, bad.want) || strings.Contains(got, "private") || c.asked != fetchAttempts {
				t.Errorf("%.80s: got %v after %d requests; want %s", bad.body, err, c.asked, bad.want)
			}
		})
	}
}

func TestMissingTokenIsNotAMissingObject(t *testing.T) {
	runCloud(t, func(t *testing.T, c *mockCloud) {
		must(t, os.Remove(os.Getenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")))
		if _, _, err := c.Open(t.Context(), "a"); !strings.Contains(fmt.Sprint(err), "cannot read the token") || errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v", err)
		}
	})
}

func TestOnlyTheChosenSourceIsContacted(t *testing.T) {
	const all = "AWS_WEB_IDENTITY_TOKEN_FILE=TOKEN AWS_ENDPOINT_URL_STS=https://sts.test AWS_CONTAINER_CREDENTIALS_FULL_URI=https://agent.test/v1 " +
		"AWS_EC2_METADATA_SERVICE_ENDPOINT=https://imds.test/ "
	const keys, relative = "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI="
	for _, c := range []struct{ source, endpoint, env, contacts, err string }{
		{"", "", all, "", "missing S3 credentials"},
		{"", "", all + keys, "s3.test/bucket/a", "403"},
		{webIdentity, "", all + keys, "sts.test/", "403"},
		{webIdentity, "http://other.test", all, "other.test/", "403"},
		{webIdentity, "", "AWS_WEB_IDENTITY_TOKEN_FILE=TOKEN", "", "set --s3-credentials-endpoint"},
		{webIdentity, "https://sts.test", keys, "", "need AWS_WEB_IDENTITY_TOKEN_FILE"},
		{container, "", all + keys, "agent.test/v1", "403"},
		{container, "https://ecs.test/", all + relative + "/v2/id", "ecs.test/v2/id", "403"},
		{container, "", all + relative + "/v2/id", "", "set --s3-credentials-endpoint"},
		{container, "https://ecs.test", relative + ".other.test", "", "must start with a slash"},
		{container, "http://agent.test", "", "", "needs https://"},
		{container, "https://me:private@agent.test", "", "", "invalid endpoint"},
		{instance, "", all + keys, "imds.test/latest/api/token", "no IMDSv2 token"},
		{instance, "", "", "", "set --s3-credentials-endpoint"},
		{instance, "", all + "AWS_EC2_METADATA_DISABLED=true", "", "cannot be combined"},
		{"sso", "", all + keys, "", "unknown source"},
	} {
		useEnv(t, c.env)
		synctest.Test(t, func(t *testing.T) {
			var contacts string
			record := handlerTransport(func(w http.ResponseWriter, r *http.Request) {
				if to := r.URL.Host + r.URL.Path; contacts != to {
					contacts += to
				}
				w.WriteHeader(http.StatusForbidden)
				fmt.Fprint(w, "<Error><Message>403</Message></Error>")
			})
			s, err := newS3("s3://bucket", S3Config{Endpoint: "https://s3.test", Credentials: c.source, CredentialsEndpoint: c.endpoint}, record, record)
			if err == nil {
				err = s.Put(t.Context(), "a", nil)
			}
			if got := fmt.Sprint(err); contacts != c.contacts || !strings.Contains(got, c.err) || strings.Contains(got, "private") {
				t.Errorf("%+v: contacted %q: %v", c, contacts, err)
			}
		})
	}
}

func TestLocalSourcesBypassTheProxy(t *testing.T) {
	for source, want := range map[string]bool{webIdentity: true, container: false, instance: false} {
		if got := credentialTransport(source, &http.Transport{Proxy: http.ProxyFromEnvironment}).Proxy != nil; got != want {
			t.Errorf("%s uses the proxy: %v", source, got)
		}
	}
	for host, want := range map[string]bool{"::1": true, "169.254.170.23": true, "fd00:ec2::23": true, "10.0.0.1": false, "": false} {
		if got := isLocalHost(host); got != want {
			t.Errorf("%q is local: %v", host, got)
		}
	}
}

func TestLostStaticKeysSendNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	useEnv(t, "AWS_SHARED_CREDENTIALS_FILE="+file)
	must(t, os.WriteFile(file, []byte("[default]\naws_access_key_id = id\naws_secret_access_key = secret\n"), 0o600))
	mock := &recordingTransport{}
	s, err := newS3("s3://bucket", S3Config{Endpoint: "https://s3.test"}, mock, mock)
	must(t, err)
	must(t, os.Remove(file))
	if _, err := s.List(t.Context(), ""); !errors.Is(err, errNoKeys) || len(mock.hosts) > 0 {
		t.Errorf("contacted %q: %v", mock.hosts, err)
	}
}

func TestCredentialsFile(t *testing.T) {
	const plain = "[default]\naws_access_key_id = id\naws_secret_access_key = s\n"
	file := filepath.Join(t.TempDir(), "credentials")
	useEnv(t, "AWS_EC2_METADATA_DISABLED=true AWS_SHARED_CREDENTIALS_FILE="+file)
	for _, tt := range []struct{ name, text, want string }{
		{"comment characters", strings.Replace(plain, "= s", "= s#1;2", 1), "id s#1;2"},
		{"comment", strings.Replace(plain, "= s", "= s # old", 1), "id s"},
		{"final backslash", strings.Replace(plain, "= id", `= id\`, 1), `id\ s`},
		{"upper case", "[default]\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=s\nAWS_SESSION_TOKEN=t=", "id s t="},
		{"Notepad", "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"), "id s"},
		{"PowerShell", "\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00", "id s"},
		{"longer than a pipe's buffer", "\ufeff" + strings.Repeat("# comment\n", 20_000) + plain, "id s"},
		{"one key", "[default]\naws_secret_access_key = private\n", ""},
		{"only a role", "[default]\nrole_arn = private\ncredential_source = Ec2InstanceMetadata\n", ""},
	} {
		must(t, os.WriteFile(file, []byte(tt.text), 0o600))
		keys, err := staticKeys{}.Retrieve()
		got := strings.TrimSpace(keys.AccessKeyID + " " + keys.SecretAccessKey + " " + keys.SessionToken)
		if got != tt.want || errors.Is(err, errNoKeys) != (tt.want == "") || strings.Contains(fmt.Sprint(err), "private") {
			t.Errorf("%s: got %q, %v; want %q", tt.name, got, err, tt.want)
		}
	}
}
