package proc

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/repo"
)

// ReleasedEnv names a binary of the last release.
const ReleasedEnv = "RAFTKV_TEST_RELEASED_BINARY"

// release is the commit of the last release, the newest of cluster version 3.
const release = "3b36c6f"

var released = lazy(ReleasedEnv, buildRelease)

// BuildReleased returns the path of the last release's binary, which is built from the
// repository's history.
func BuildReleased(tb testing.TB) string {
	tb.Helper()
	return released(tb)
}

// buildRelease builds in the user's cache directory. A commit never changes, so all clones can
// share the result.
func buildRelease() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "raftkv-test", release)
	unlock, err := lockDir(dir)
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := unpackRelease(dir); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "released")
	return path, goBuild(dir, unoptimized, "-o", path, "./cmd/server")
}

func unpackRelease(dir string) error {
	root, err := repo.Root()
	if err != nil {
		return err
	}
	source, err := exec.Command("git", "-C", root, "archive", release).Output()
	if err != nil {
		return fmt.Errorf("git archive %s: %w; clone the full history, or name a binary of that commit in %s", release, err, ReleasedEnv)
	}
	unpack := exec.Command("tar", "xf", "-", "-C", dir)
	unpack.Stdin = bytes.NewReader(source)
	if out, err := unpack.CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w\n%s", err, out)
	}
	return nil
}
