//go:build integration && nightly

package s3

import (
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/repo"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// seaweed is a real S3 server behind a proxy that injects faults.
type seaweed struct {
	Server // only its URL is set, to that of the proxy

	direct http.Handler
	fault  atomic.Pointer[http.HandlerFunc]
}

func startSeaweed(t *testing.T) *seaweed {
	root, err := repo.Root()
	proc.Must(t, err)
	dir, port := t.TempDir(), ports.Row(t, 8)
	const users = `{"identities":[{"name":"test","credentials":[{"accessKey":"test","secretKey":"test-secret"}],"actions":["Admin"]}]}`
	proc.Must(t, os.WriteFile(filepath.Join(dir, "users.json"), []byte(users), 0o600))
	args := strings.Fields(`server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.peers=none -master.volumeSizeLimitMB=256
		-volume.max=100 -volume.minFreeSpace=0 -filer.localSocket=filer.sock -s3 -s3.config=users.json -s3.localSocket=s3.sock -s3.port.iceberg=0`)
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, port+2*i), fmt.Sprintf("-%s.port.grpc=%d", part, port+2*i+1))
	}
	cmd, host := exec.Command(filepath.Join(root, ".build/seaweedfs/bin/weed"), append([]string{"-logtostderr"}, args...)...), fmt.Sprint("127.0.0.1:", port)
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}
	p := &proc.Process{Name: "SeaweedFS (see make deps FOR=nightly)", LogPath: filepath.Join(dir, "log")}
	proc.Must(t, p.Launch(cmd))
	t.Cleanup(p.KillProcess)
	useEndpoint(t, "http://"+host)
	t.Setenv("AWS_REGION", "us-east-1") // there is no bucket to ask yet
	bucket, err := store.NewS3("s3://"+Bucket, store.S3Config{})
	proc.Must(t, err)
	proc.Eventually(t, 3*proc.Timeout, "a bucket, which the first PUT creates", func() error {
		if err := bucket.Put(t.Context(), "ready", []byte("x")); err != nil {
			return fmt.Errorf("%v\n%s", err, p.LogTail(10))
		}
		return nil
	})
	s := &seaweed{direct: &httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", host },
		ErrorLog: log.New(io.Discard, "", 0),
	}}
	s.inject(s.direct.ServeHTTP)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.fault.Load())(w, r) }))
	t.Cleanup(proxy.Close)
	s.URL = proxy.URL
	useEndpoint(t, s.URL)
	return s
}

func (s *seaweed) inject(h http.HandlerFunc) { s.fault.Store(&h) }

func TestSeaweedFS(t *testing.T) {
	s := startSeaweed(t)
	t.Run("archive", s.testArchive)
	t.Run("new group", s.testNewGroup)
	t.Run("pruning", s.testPruning)
	t.Run("slow uplink", s.testSlowUplink)
}

// cutWriter drops the connection in the middle of a body.
type cutWriter struct{ http.ResponseWriter }

func (w cutWriter) Write(b []byte) (int, error) {
	w.ResponseWriter.Write(b[:len(b)/2])
	w.ResponseWriter.(http.Flusher).Flush()
	panic(http.ErrAbortHandler)
}

func (s *seaweed) testArchive(t *testing.T) {
	const place = "s3://" + Bucket + "/a"
	var last, early atomic.Int64
	s.inject(func(w http.ResponseWriter, r *http.Request) {
		if now := time.Now().UnixMilli(); r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".head") && now-last.Swap(now) <= 1000 {
			early.Add(1)
		}
		s.direct.ServeHTTP(w, r)
	})
	n := proc.StartCluster(t, 1, "--backup-to", place).Leader()
	for _, key := range []string{"a", "b", "c"} {
		n.MustDo("SET", key, "v")
		awaitArchived(t, n)
	}
	if early.Load() > 0 {
		t.Errorf("%d heads were written within a second of the previous one", early.Load())
	}
	t.Run("latest", func(t *testing.T) { s.prints(t, "has 3 keys", "restore", place, "--dry-run") })
	n.Kill()
	var seen sync.Map
	s.inject(func(w http.ResponseWriter, r *http.Request) {
		if _, again := seen.LoadOrStore(r.URL.Path, true); !again && strings.Contains(r.URL.Path, "/archive/") {
			w = cutWriter{w}
		}
		s.direct.ServeHTTP(w, r)
	})
	s.prints(t, "has 3 keys", "restore", place+"/", "--dry-run")
	s.prints(t, "Verified", "verify", place)
}

// A group whose first base is slow gets no slots until it has one.
func (s *seaweed) testNewGroup(t *testing.T) {
	const place = "s3://" + Bucket + "/b"
	s.inject(s.direct.ServeHTTP)
	c := proc.StartSharded(t, 1, 1, "--backup-to", place)
	proc.Fill(t, c.Client(), "key", 100)
	awaitArchived(t, c.Home.Leader())
	release := make(chan struct{})
	s.inject(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".head") {
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
		s.direct.ServeHTTP(w, r)
	})
	g2 := c.Add("g2", 1).Leader()
	time.Sleep(time.Second) // time for moves that must not happen
	moment := proc.Moment()
	proc.Fill(t, c.Client(), "key", 100)
	close(release)
	c.WaitBalanced()
	awaitArchived(t, g2)
	awaitArchived(t, c.Home.Leader())
	s.prints(t, "has 100 keys", "restore", place, "--dry-run", "--until", moment)
	s.prints(t, "with all groups: restorable", "verify", place)
}

func (s *seaweed) testPruning(t *testing.T) {
	bucket, err := store.NewS3("s3://"+Bucket+"/c", store.S3Config{})
	proc.Must(t, err)
	for _, batches := range []bool{true, false} {
		s.inject(s.direct.ServeHTTP)
		names := []string{"locked"}
		for i := range tier.Size(20, 1500) {
			names = append(names, fmt.Sprint(i))
		}
		for _, name := range names {
			proc.Must(t, bucket.Put(t.Context(), name, []byte("x")))
		}
		var requests atomic.Int64
		s.inject(func(w http.ResponseWriter, r *http.Request) {
			if requests.Add(1); !batches && (r.URL.Query().Has("delete") || strings.HasSuffix(r.URL.Path, "locked")) {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			s.direct.ServeHTTP(w, r)
		})
		refused, sent := bucket.RemoveAll(t.Context(), names), requests.Load()
		left, err := bucket.List(t.Context(), "")
		proc.Must(t, err)
		if batches && (refused != nil || sent > 2 || len(left) > 0) || !batches && (refused == nil || !slices.Equal(left, names[:1])) {
			t.Errorf("batches %v: got %v after %d requests, and %q are left", batches, refused, sent, left)
		}
	}
}

type slowBody struct {
	io.ReadCloser
	rate time.Duration // bytes per second
}

func (b slowBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	time.Sleep(time.Duration(n) * time.Second / b.rate)
	return n, err
}

// At the nightly rate, a part takes longer than a node waits for a reader.
func (s *seaweed) testSlowUplink(t *testing.T) {
	const file = "s3://" + Bucket + "/slow.rdb"
	n, value, keys := proc.StartCluster(t, 1).Leader(), make([]byte, 1<<20), tier.Size(36, 75)
	for i := range keys {
		rand.Read(value)
		n.MustDo("SET", i, value)
	}
	s.inject(func(w http.ResponseWriter, r *http.Request) {
		r.Body = slowBody{r.Body, time.Duration(tier.Size(100_000_000, 450_000))}
		s.direct.ServeHTTP(w, r)
	})
	s.prints(t, fmt.Sprint("has ", keys, " keys"), "backup", file, "--node", n.RESP)
	s.prints(t, fmt.Sprint("Loaded ", keys, " keys"), "restore", file, "--node", n.RESP, "--flush")
}
