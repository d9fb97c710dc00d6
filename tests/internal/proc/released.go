package proc

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/support/repo"
)

// These variables name binaries to use instead of building them.
const (
	ReleasedEnv  = "RAFTKV_TEST_RELEASED_BINARY"
	Version12Env = "RAFTKV_TEST_VERSION12_BINARY"
	Version13Env = "RAFTKV_TEST_VERSION13_BINARY"
	Version14Env = "RAFTKV_TEST_VERSION14_BINARY"
	PreviousEnv  = "RAFTKV_TEST_PREVIOUS_BINARY"
)

// PreviousVersion is the newest cluster version that the result of BuildPrevious supports.
const PreviousVersion = 15

const (
	version14Release = "a2d0ee5c"
	previousRelease  = "168635d2"
)

var (
	released  = lazy(ReleasedEnv, func() (string, error) { return buildRelease(ReleasedEnv, "3b36c6f") })
	version12 = lazy(Version12Env, func() (string, error) { return buildRelease(Version12Env, "e7173e3") })
	version13 = lazy(Version13Env, func() (string, error) { return buildRelease(Version13Env, "8754700") })
	version14 = lazy(Version14Env, func() (string, error) { return buildRelease(Version14Env, version14Release) })
	previous  = lazy(PreviousEnv, PreviousBinary)
)

// BuildReleased returns the path of the oldest supported release's binary, which has cluster version 3.
// It is built from the repository's history.
func BuildReleased(tb testing.TB) string {
	tb.Helper()
	return released(tb)
}

// BuildVersion12 is like BuildReleased for the last release whose version clusters reach without being finalized.
func BuildVersion12(tb testing.TB) string {
	tb.Helper()
	return version12(tb)
}

// BuildVersion13 is like BuildReleased for the release that has cluster version 13.
func BuildVersion13(tb testing.TB) string {
	tb.Helper()
	return version13(tb)
}

// BuildVersion14 is like BuildReleased for the release that has cluster version 14.
func BuildVersion14(tb testing.TB) string {
	tb.Helper()
	return version14(tb)
}

// BuildPrevious is like BuildReleased for the latest release, to which this build can roll back.
func BuildPrevious(tb testing.TB) string {
	tb.Helper()
	return previous(tb)
}

// PreviousBinary builds the latest release for a program that is not a test. It ignores PreviousEnv.
func PreviousBinary() (string, error) { return buildRelease(PreviousEnv, previousRelease) }

// BuildCommit builds the binary of any commit with full optimization, in the empty directory dir.
func BuildCommit(commit, dir string) (string, error) {
	if err := unpackCommit(commit, dir); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "raftkv")
	return path, goBuild(dir, "-o", path, "./cmd/raftkv")
}

// releasedName is the file name of the binaries that buildRelease builds.
const releasedName = "released"

// storeFlagsFor is StoreFlags for a binary. The releases below cluster version 14 have no data tiering.
func storeFlagsFor(binary string) []string {
	flags := StoreFlags()
	release := filepath.Base(filepath.Dir(binary))
	old := filepath.Base(binary) == releasedName && release != version14Release && release != previousRelease
	if at := slices.Index(flags, "--data-tiering"); at >= 0 && old {
		return flags[:at] // StoreFlags puts them last
	}
	return flags
}

// buildRelease builds in the user's cache directory. A commit never changes, so all clones can
// share the result.
func buildRelease(env, release string) (string, error) {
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
	if err := unpackCommit(release, dir); err != nil {
		return "", fmt.Errorf("%w; clone the full history, or name a binary of that commit in %s", err, env)
	}
	path := filepath.Join(dir, releasedName)
	return path, goBuild(dir, unoptimized, "-o", path, "./cmd/server")
}

func unpackCommit(commit, dir string) error {
	root, err := repo.Root()
	if err != nil {
		return err
	}
	source, err := exec.Command("git", "-C", root, "archive", commit).Output()
	if err != nil {
		return fmt.Errorf("git archive %s: %w", commit, err)
	}
	unpack := exec.Command("tar", "xf", "-", "-C", dir)
	unpack.Stdin = bytes.NewReader(source)
	if out, err := unpack.CombinedOutput(); err != nil {
		return fmt.Errorf("tar: %w\n%s", err, out)
	}
	return nil
}
