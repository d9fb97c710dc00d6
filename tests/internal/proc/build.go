// Package proc runs real raftkv processes for tests. It builds the binary, starts nodes and
// clusters on free loopback ports with separate data directories, kills them by PID, and cleans up.
// It talks to nodes only as a client.
package proc

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/support/repo"
)

// BinaryEnv names a binary to use instead of building one.
const BinaryEnv = "RAFTKV_TEST_BINARY"

// StoreEnv sets --log-store for all nodes.
const StoreEnv = "RAFTKV_TEST_LOG_STORE"

// URingEnv sets --io-uring for all nodes.
const URingEnv = "RAFTKV_TEST_IO_URING"

// TieringEnv turns on data tiering for all nodes, and sets --data-tiering-memory. With 1, every value goes cold.
const TieringEnv = "RAFTKV_TEST_TIERING"

// RestoreFlags returns those of the StoreFlags that raftkv restore takes too.
func RestoreFlags() []string {
	if kind := os.Getenv(StoreEnv); kind != "" {
		return []string{"--log-store", kind}
	}
	return nil
}

// StoreFlags returns the flags that StoreEnv, URingEnv and TieringEnv ask for.
func StoreFlags() []string {
	flags := RestoreFlags()
	if allowed := os.Getenv(URingEnv); allowed != "" {
		flags = append(flags, "--io-uring", allowed)
	}
	if size := os.Getenv(TieringEnv); size != "" {
		flags = append(flags, "--data-tiering", "yes", "--data-tiering-memory", size)
	}
	return flags
}

// FaultsEnv names a binary that was built with the tag `faults`.
const FaultsEnv = "RAFTKV_TEST_FAULTS_BINARY"

// NextEnv names a binary that was built with the tag `nextversion`.
const NextEnv = "RAFTKV_TEST_NEXT_BINARY"

var (
	plain  = lazy(BinaryEnv, func() (string, error) { return Binary("") })
	faulty = lazy(FaultsEnv, func() (string, error) { return Binary("faults") })
	next   = lazy(NextEnv, func() (string, error) { return Binary("nextversion") })
)

// Build returns the path of an up-to-date raftkv binary.
func Build(tb testing.TB) string {
	tb.Helper()
	return plain(tb)
}

// BuildFaults is like Build but enables fault injection. See package faults.
func BuildFaults(tb testing.TB) string {
	tb.Helper()
	return faulty(tb)
}

// BuildNext is like Build but adds a cluster version, simulating a future release.
func BuildNext(tb testing.TB) string {
	tb.Helper()
	return next(tb)
}

// lazy returns a function that calls build once, unless the variable env names a binary.
func lazy(env string, build func() (string, error)) func(testing.TB) string {
	once := sync.OnceValues(func() (string, error) {
		if path := os.Getenv(env); path != "" {
			return filepath.Abs(path)
		}
		return build()
	})
	return func(tb testing.TB) string {
		tb.Helper()
		path, err := once()
		Must(tb, err)
		return path
	}
}

// Binary builds the binary with the given build tag, which may be empty, and returns its path. All
// test processes share the file. Even a go build that has nothing to do takes seconds, so it runs only
// if the source has changed.
func Binary(tag string) (string, error) {
	root, err := repo.Root()
	if err != nil {
		return "", err
	}
	source, err := fingerprint(root)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, ".build", "bin", "raftkv"+strings.TrimSuffix("-"+tag, "-"))
	unlock, err := lockDir(dir)
	if err != nil {
		return "", err
	}
	defer unlock()
	path, builtFrom := filepath.Join(dir, "raftkv"), filepath.Join(dir, "fingerprint")
	if last, _ := os.ReadFile(builtFrom); string(last) == source {
		return path, nil
	}
	args := []string{"-tags", tag, "-o", path, "./cmd/raftkv"}
	if tag == "nextversion" {
		args = append([]string{unoptimized}, args...)
	}
	if err := goBuild(root, args...); err != nil {
		return "", err
	}
	return path, os.WriteFile(builtFrom, []byte(source), 0o644)
}

// unoptimized shortens a build that shares none of our packages with the other builds.
const unoptimized = "-gcflags=github.com/raftkv/raftkv/...=-N -l"

// BuildTo builds a private copy of the binary with the given go build flags. It is for long runs,
// during which the source may change.
func BuildTo(path string, flags ...string) error {
	root, err := repo.Root()
	if err != nil {
		return err
	}
	return goBuild(root, append(flags, "-o", path, "./cmd/raftkv")...)
}

// lockDir creates a directory and waits until no other process holds its lock.
func lockDir(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	fd, err := syscall.Open(dir, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	if err := syscall.Flock(fd, syscall.LOCK_EX); err != nil {
		syscall.Close(fd)
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return func() { syscall.Close(fd) }, nil
}

func goBuild(dir string, args ...string) error {
	cmd := exec.Command("go", append([]string{"build", "-buildvcs=false"}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}

// NoteSources opens all source directories of the binary, and returns the repository's root. go test
// records which files a test opens, so it does not reuse a cached result after the server changed.
func NoteSources() (root string, err error) {
	if root, err = repo.Root(); err == nil {
		_, err = fingerprint(root)
	}
	return root, err
}

// fingerprint returns a text that changes whenever the binary's source files or build settings do.
func fingerprint(root string) (string, error) {
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), os.Getenv("GOFLAGS"), os.Getenv("CGO_ENABLED"))
	for _, name := range []string{"go.mod", "cmd", "cluster", "server", "fsm", "resp"} {
		err := filepath.WalkDir(filepath.Join(root, name), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || strings.HasSuffix(path, "_test.go") {
				return err
			}
			info, err := d.Info()
			if err == nil {
				fmt.Fprintln(sum, path, info.Size(), info.ModTime().UnixNano())
			}
			return err
		})
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

// minParallel is the minimum default for -parallel. Tests with real nodes mostly wait, so go test's
// default of one per core leaves cores idle.
const minParallel = 4

// Main runs a package's tests from TestMain. It discards go-redis logs about killed nodes unless
// LOUD is set.
func Main(m *testing.M) int {
	if os.Getenv("LOUD") == "" {
		logging.Disable()
	}
	// m.Run parses the command line after this, so an explicit -parallel wins.
	if err := flag.Set("test.parallel", strconv.Itoa(max(minParallel, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	return m.Run()
}
