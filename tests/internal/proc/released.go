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

// PreviousRelease is the commit of the latest release.
const PreviousRelease = "168635d2"

// PreviousVersion is the newest cluster version that the result of BuildPrevious supports.
const PreviousVersion = 15

const (
	firstRelease     = "3b36c6f"
	version12Release = "e7173e3"
	version13Release = "8754700"
	version14Release = "a2d0ee5c"
)

var (
	released  = lazy(ReleasedEnv, func() (string, error) { return buildRelease(ReleasedEnv, firstRelease) })
	version12 = lazy(Version12Env, func() (string, error) { return buildRelease(Version12Env, version12Release) })
	version13 = lazy(Version13Env, func() (string, error) { return buildRelease(Version13Env, version13Release) })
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
func PreviousBinary() (string, error) { return buildRelease(PreviousEnv, PreviousRelease) }

// BuildCommit builds the binary of any commit with full optimization, in the empty directory dir.
func BuildCommit(commit, dir string) (string, error) {
	if err := unpackCommit(commit, dir); err != nil {
		return "", err
	}
	path := filepath.Join(dir, "raftkv")
	return path, goBuild(dir, "-o", path, "./cmd/raftkv")
}

// storeFlagsFor is StoreFlags for a binary. The releases below cluster version 14 have no data tiering.
func storeFlagsFor(binary string) []string {
	flags := StoreFlags()
	old := slices.Contains([]string{firstRelease, version12Release, version13Release}, filepath.Base(filepath.Dir(binary)))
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
	path := filepath.Join(dir, "released")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if err := unpackCommit(release, dir); err != nil {
		return "", fmt.Errorf("%w; clone the full history, or name a binary of that commit in %s", err, env)
	}
	partial := path + ".partial" // an interrupted build must not pass for a finished one
	if err := goBuild(dir, unoptimized, "-o", partial, "./cmd/server"); err != nil {
		return "", err
	}
	return path, os.Rename(partial, path)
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
