package store

import (
	"bytes"
	"context"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/s3"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func begin(ctx context.Context, t *testing.T, s Store, name string, content []byte) File {
	t.Helper()
	f, err := s.Create(ctx, name, 0)
	must(t, err)
	_, err = f.Write(content)
	must(t, err)
	return f
}

func want(t *testing.T, s Store, content []byte, names ...string) {
	t.Helper()
	got, err := s.List(t.Context(), "a")
	if slices.Sort(got); err != nil || !slices.Equal(got, names) {
		t.Fatalf("the files are %q, %v; want %q", got, err, names)
	}
	in, size, err := s.Open(t.Context(), "a")
	must(t, err)
	defer in.Close()
	if read, err := io.ReadAll(in); err != nil || !bytes.Equal(read, content) || size != int64(len(content)) {
		t.Fatalf("%d of %d bytes were read, %v; want these %d", len(read), size, err, len(content))
	}
}

func TestAFileIsTheOldOneOrTheNew(t *testing.T) {
	server := s3.Start(t)
	bucket, err := NewS3("s3://"+s3.Bucket+"/some/path/", "")
	must(t, err)
	large := make([]byte, 2*leastPart) // its last part is a full one
	rand.NewChaCha8([32]byte{}).Read(large)
	for _, s := range []Store{Dir{Path: filepath.Join(t.TempDir(), "new"), Make: true}, bucket} {
		old := []byte("old")
		must(t, begin(t.Context(), t, s, "a", old).Commit())
		must(t, begin(t.Context(), t, s, "other", old).Commit())

		ctx, cancel := context.WithCancel(t.Context())
		f := begin(ctx, t, s, "a", large)
		want(t, s, old, "a", "a.part")
		cancel()
		f.Abort()
		want(t, s, old, "a")

		begin(t.Context(), t, s, "a", large) // its writer dies
		must(t, s.Remove(t.Context(), "a.part"))
		must(t, s.Remove(t.Context(), "a.part"))
		want(t, s, old, "a")
		if n := server.Uploads(); n != 0 {
			t.Errorf("%d uploads are left", n)
		}

		f = begin(t.Context(), t, s, "a", large)
		must(t, f.Commit())
		f.Abort()
		want(t, s, large, "a")
	}
}

func TestOfTwoWritersOnlyTheLaterCommits(t *testing.T) {
	d := Dir{Path: t.TempDir()}
	first, second := begin(t.Context(), t, d, "a", []byte("1")), begin(t.Context(), t, d, "a", []byte("2"))
	if first.Commit() == nil {
		t.Error("the first has committed the other's file")
	}
	first.Abort()
	must(t, second.Commit())
	want(t, d, []byte("2"), "a")
	if info, _ := os.Stat(d.Where("a")); info.Mode().Perm() != 0o600 {
		t.Errorf("the mode is %v", info.Mode())
	}
}

func TestTheSpareStaysFree(t *testing.T) {
	f, err := Dir{Path: t.TempDir(), Spare: math.MaxInt64}.Create(t.Context(), "a", 0)
	must(t, err)
	defer f.Abort()
	if _, err := f.Write([]byte("x")); err == nil || !strings.Contains(err.Error(), "must stay free") {
		t.Errorf("got %v", err)
	}
}

func TestWhatS3Needs(t *testing.T) {
	server := s3.Start(t)
	refused := func(place, endpoint, why string) {
		t.Helper()
		if _, err := NewS3(place, endpoint); err == nil || !strings.Contains(err.Error(), why) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s at %q: %v; want %q", place, endpoint, err, why)
		}
	}
	refused("s3://", "", "cannot name a bucket")
	refused("s3://me:hunter2@backups", "", "keys do not belong")
	refused("s3://me:hunter2/+x@backups", "", "keys do not belong")
	refused("s3://backups", strings.Replace(server.URL, "//", "//me:hunter2@", 1), "needs its server")
	t.Setenv("AWS_ENDPOINT_URL", "")
	refused("s3://backups", "", "needs its server")
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	refused("s3://backups", server.URL, "needs keys")

	keys := filepath.Join(t.TempDir(), "credentials")
	must(t, os.WriteFile(keys, []byte("[default]\r\naws_access_key_id = a\r\naws_secret_access_key = b\r\n"), 0o600))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", keys)
	s, err := NewS3("s3://backups", server.URL)
	must(t, err)
	must(t, begin(t.Context(), t, s, "a", []byte("x")).Commit())
}
