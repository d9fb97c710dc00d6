package s3

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/server/backup/store"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestEncryptedBucket(t *testing.T) {
	t.Parallel()
	const place = "s3://" + Bucket + "/kv"
	server, key := Start(t), filepath.Join(t.TempDir(), "key")
	await := func(pattern string, args ...string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, "raftkv "+args[0], func() error {
			out, err := server.command(t, args...).CombinedOutput()
			if err != nil || !regexp.MustCompile("(?s)"+pattern).Match(out) {
				return errors.New(string(out))
			}
			return nil
		})
	}
	await("Wrote key", "keygen", key)
	n := proc.StartCluster(t, 1, "--s3-endpoint", server.URL, "--backup-to", place, "--backup-every", "1s", "--encryption-key-file", key).Leader()
	n.MustDo("SET", "k", "v")
	awaitArchived(t, n)
	await("has 1 key.*has 1 key.*Verified", "verify", place, "--encryption-key-file", key)
	await(place+"/ on.*"+place+"/archive/ on.*Plaintext: none", "keys", "--node", n.RESP)
	await("Loaded 1 key", "restore", place, "--node", n.RESP, "--replace", "--encryption-key-file", key)
	await("encrypted", "backup", place+"/own.rdb", "--node", n.RESP, "--encryption-key-file", key)
	await("Loaded 1 key", "restore", place+"/own.rdb", "--node", n.RESP, "--replace", "--encryption-key-file", key)
	n.Term()
	for _, location := range []string{place, place + "/archive"} {
		bucket, err := store.NewS3(location, store.S3Config{Endpoint: server.URL})
		proc.Must(t, err)
		files, err := bucket.Scan(t.Context(), "")
		proc.Must(t, err)
		for _, f := range files {
			if f.Size == 0 || strings.HasSuffix(f.Name, "/") {
				continue
			}
			in, _, err := bucket.Open(t.Context(), f.Name)
			proc.Must(t, err)
			content, err := io.ReadAll(in)
			if in.Close(); err != nil || !bytes.HasPrefix(content, []byte("age-encryption.org/v1\n")) {
				t.Errorf("%s is not an age file: %v", f.Name, err)
			}
		}
	}
}
