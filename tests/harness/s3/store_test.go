package s3

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func begin(ctx context.Context, t *testing.T, s store.Store, name string, content []byte) store.File {
	t.Helper()
	f, err := s.Create(ctx, name, 0)
	proc.Must(t, err)
	_, err = f.Write(content)
	proc.Must(t, err)
	return f
}

func want(t *testing.T, s store.Store, content []byte, names ...string) {
	t.Helper()
	got, err := s.List(t.Context(), "a")
	if slices.Sort(got); err != nil || !slices.Equal(got, names) {
		t.Fatalf("the files are %q, %v; want %q", got, err, names)
	}
	in, size, err := s.Open(t.Context(), "a")
	proc.Must(t, err)
	defer in.Close()
	if read, err := io.ReadAll(in); err != nil || !bytes.Equal(read, content) || size != int64(len(content)) {
		t.Fatalf("%d of %d bytes were read, %v; want these %d", len(read), size, err, len(content))
	}
}

func TestWritesAreAtomic(t *testing.T) {
	t.Parallel()
	server := Start(t)
	bucket, err := store.NewS3("s3://"+Bucket+"/some/path/", store.S3Config{Endpoint: server.URL})
	proc.Must(t, err)
	large := make([]byte, 16<<20) // exactly two upload parts, so the last part is full
	rand.NewChaCha8([32]byte{}).Read(large)
	for _, s := range []store.Store{store.Dir{Path: filepath.Join(t.TempDir(), "new"), AutoCreate: true}, bucket} {
		old := []byte("old")
		proc.Must(t, begin(t.Context(), t, s, "a", old).Commit())
		proc.Must(t, begin(t.Context(), t, s, "other", old).Commit())

		ctx, cancel := context.WithCancel(t.Context())
		f := begin(ctx, t, s, "a", large)
		want(t, s, old, "a", "a.part")
		cancel()
		f.Abort()
		want(t, s, old, "a")

		begin(t.Context(), t, s, "a", large) // its writer dies
		proc.Must(t, s.Remove(t.Context(), "a.part"))
		proc.Must(t, s.Remove(t.Context(), "a.part"))
		want(t, s, old, "a")
		if n := server.Uploads(); n != 0 {
			t.Errorf("%d uploads are left", n)
		}

		f = begin(t.Context(), t, s, "a", large)
		proc.Must(t, f.Commit())
		f.Abort()
		want(t, s, large, "a")
	}
}

func TestS3ConfigErrors(t *testing.T) {
	server := Start(t)
	refused := func(place, endpoint, why string) {
		t.Helper()
		if _, err := store.NewS3(place, store.S3Config{Endpoint: endpoint}); err == nil || !strings.Contains(err.Error(), why) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s at %q: %v; want %q", place, endpoint, err, why)
		}
	}
	refused("s3://", "", "invalid S3 bucket name")
	refused("s3://me:hunter2@backups", "", "must not contain credentials")
	refused("s3://me:hunter2/+x@backups", "", "must not contain credentials")
	refused("s3://backups", strings.Replace(server.URL, "//", "//me:hunter2@", 1), "missing or invalid S3 endpoint")
	refused("s3://backups", "", "missing or invalid S3 endpoint")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	refused("s3://backups", server.URL, "missing S3 credentials")

	keys := filepath.Join(t.TempDir(), "credentials")
	proc.Must(t, os.WriteFile(keys, []byte("[default]\r\naws_access_key_id = a\r\naws_secret_access_key = b\r\n"), 0o600))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", keys)
	s, err := store.NewS3("s3://backups", store.S3Config{Endpoint: server.URL})
	proc.Must(t, err)
	proc.Must(t, begin(t.Context(), t, s, "a", []byte("x")).Commit())
}
