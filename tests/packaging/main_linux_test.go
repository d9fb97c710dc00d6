//go:build nightly

// Package packaging tests the artifacts of make release: the Debian package under a real systemd,
// and the image as run by the compose file and the Helm chart. Everything runs in namespaces.
package packaging

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// releaseEnv names an existing release directory to test instead of building a release.
const releaseEnv = "RAFTKV_TEST_RELEASE"

// scratch is a directory shared by all tests.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "raftkv-packaging-"); err != nil {
		panic(err)
	}
	code := proc.Main(m)
	os.RemoveAll(scratch)
	os.Exit(code)
}

// tool locates an executable installed by make deps or on the PATH.
func tool(t *testing.T, name string) string {
	t.Helper()
	root, err := proc.NoteSources()
	proc.Must(t, err)
	for _, path := range []string{filepath.Join(root, ".build/packaging/tools/bin", name), name} {
		if found, err := exec.LookPath(path); err == nil {
			return found
		}
	}
	t.Fatalf("%s is not installed: run make deps", name)
	return ""
}

// output runs a command, which must succeed, and returns its standard output.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var printed strings.Builder
	cmd.Stderr = &printed
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &printed)
	}
	return string(out)
}

// pack packages a binary for the host architecture.
func pack(binary, version string) (dir string, err error) {
	dir = filepath.Join(scratch, version)
	cmd := exec.Command("go", "run", "-C", "../../cmd/packaging", ".", "-out", dir, "-arch", runtime.GOARCH, "-version", version, "-binary", binary)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return dir, nil
}

// makeRelease omits the -trimpath of make release, which would force a full rebuild.
var makeRelease = sync.OnceValues(func() (string, error) {
	if dir := os.Getenv(releaseEnv); dir != "" {
		return dir, nil
	}
	root, err := proc.NoteSources()
	if err != nil {
		return "", err
	}
	binary := filepath.Join(scratch, "raftkv")
	build := exec.Command("go", "build", "-ldflags", "-s -w", "-o", binary, "./cmd/raftkv")
	build.Dir, build.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", build, err, out)
	}
	return pack(binary, "1.2.3")
})

// released returns the only release file that matches pattern.
func released(t *testing.T, pattern string) string {
	t.Helper()
	dir, err := makeRelease()
	proc.Must(t, err)
	paths, err := filepath.Glob(filepath.Join(dir, strings.ReplaceAll(pattern, "ARCH", runtime.GOARCH)))
	if len(paths) != 1 {
		t.Fatalf("%s in %s: %v, %v", pattern, dir, paths, err)
	}
	return paths[0]
}

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is not in:\n%s", part, text)
		}
	}
}

func TestSumsAndSBOM(t *testing.T) {
	t.Parallel()
	check := exec.Command("sha256sum", "--strict", "-c", "SHA256SUMS")
	check.Dir = filepath.Dir(released(t, "SHA256SUMS"))
	wantIn(t, output(t, check), ".deb: OK", ".oci.tar: OK", ".docker.tar: OK", ".tgz: OK", ".cdx.json: OK", "image/Dockerfile: OK")

	binary, err := os.ReadFile(released(t, "raftkv_*_linux_ARCH"))
	proc.Must(t, err)
	text, err := os.ReadFile(released(t, "raftkv_*_ARCH.cdx.json"))
	proc.Must(t, err)
	var sbom struct {
		Components []struct{ Name, Version string }
	}
	proc.Must(t, json.Unmarshal(text, &sbom))
	raft := output(t, exec.Command("go", "list", "-m", "github.com/hashicorp/raft"))
	wantIn(t, fmt.Sprint(sbom.Components), "{"+strings.TrimSpace(raft)+"}", "{stdlib 1.")
	wantIn(t, string(text), fmt.Sprintf("%x", sha256.Sum256(binary)))
}
