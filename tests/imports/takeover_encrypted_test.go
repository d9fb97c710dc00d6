//go:build integration

package imports

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const secretValue = "m4rk3r-v4lu3"

// keyFlags returns the flags for a new key. The second is the key file.
func keyFlags(t *testing.T) []string {
	key := filepath.Join(t.TempDir(), "key")
	proc.Must(t, exec.Command(proc.Build(t), "keygen", key).Run())
	return []string{"--encryption-key-file", key}
}

// holdingSecret returns the files that hold secretValue in plaintext.
func (s *service) holdingSecret(pattern string) (paths []string) {
	for _, path := range s.glob(pattern) {
		if content, _ := os.ReadFile(path); strings.Contains(string(content), secretValue) {
			paths = append(paths, path)
		}
	}
	return paths
}

func TestEncryptedSwapWithEveryServer(t *testing.T) {
	t.Parallel()
	for i, ref := range realredis.All[:tier.Size(2, len(realredis.All))] {
		t.Run(ref.Name, func(t *testing.T) {
			t.Parallel()
			s, key := newService(t, "--appendonly", []string{"yes", "no"}[i%2]), keyFlags(t)
			s.redis(ref).do("SET old "+secretValue, "SAVE")
			s.stop()
			s.raftkv(key...).wantLog("not encrypted", "redis-original-")
			s.do("SET new " + secretValue)
			out, err := exec.Command(proc.Build(t), "keys", "--node", s.addr).CombinedOutput()
			if err != nil || !strings.Contains(string(out), "Plaintext: remains") || !strings.Contains(string(out), "redis-original-") {
				t.Errorf("raftkv keys: got %v, %s", err, out)
			}
			s.stop()
			proc.Must(t, os.RemoveAll(s.glob("redis-original-*")[0]))
			if paths := append(s.holdingSecret("*"), s.holdingSecret("*/*")...); len(paths) > 0 {
				t.Errorf("plaintext in %q", paths)
			}
			s.launch(ref).wantFailure()

			s.raftkv(key...).want("GET new", secretValue)
			s.stop()
			for _, path := range append(s.glob("dump.rdb"), s.glob("appendonly.aof")...) {
				plain, err := exec.Command("age", "-d", "-i", key[1], path).Output()
				proc.Must(t, err)
				proc.Must(t, os.WriteFile(path, plain, 0o600))
			}
			s.redis(ref).want("MGET old new", "["+secretValue+" "+secretValue+"]")
		})
	}
}

func TestKeyReplacesSavedFiles(t *testing.T) {
	t.Parallel()
	dataDir, key := filepath.Join(t.TempDir(), "data"), keyFlags(t)
	s := newService(t, "--appendonly", "yes", "--save", "", "--redis-files", "yes", "--data-dir", dataDir)
	s.raftkv().do("SET k " + secretValue)
	s.stop()
	if paths := s.holdingSecret("*"); len(paths) != 2 {
		t.Fatalf("without a key, the data is in %q", paths)
	}
	s.raftkv(key...)
	proc.Eventually(t, timeout, "the files are encrypted", func() error {
		if len(s.holdingSecret("*")) > 0 {
			return os.ErrExist
		}
		return nil
	})
	out, err := exec.Command(proc.Build(t), "import", s.glob("appendonly.aof")[0], "--dry-run", key[0], key[1]).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "RaftKV has newer writes") {
		t.Errorf("import of a running node's AOF: got %v, %s", err, out)
	}
	s.do("SET last 1")
	_, _ = try(s.Client, "SHUTDOWN NOSAVE") // only the AOF gets the last write
	proc.Must(t, s.Wait(timeout))

	proc.Must(t, os.RemoveAll(dataDir))
	s.wantRefusal("encrypted with key")
	s.raftkv(key...).want("MGET k last", "["+secretValue+" 1]")
}
