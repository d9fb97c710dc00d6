//go:build nightly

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
	"github.com/raftkv/raftkv/tests/support/ports"
)

// makeRelease builds with the tests' own GOFLAGS, to reuse their compiled packages.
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

func TestArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	output(t, exec.Command("tar", "xzf", released(t, "raftkv_*_linux_ARCH.tar.gz"), "-C", dir))
	licenses, err := os.ReadFile(filepath.Join(dir, "LICENSES"))
	proc.Must(t, err)
	wantIn(t, string(licenses), "github.com/hashicorp/raft@")
	port := fmt.Sprint(ports.Row(t, 3))
	wantIn(t, output(t, exec.Command("sh", "smoke.sh", filepath.Join(dir, "raftkv"), port)), "the write survived")
}

func TestSumsAndSBOM(t *testing.T) {
	t.Parallel()
	check := exec.Command("sha256sum", "--strict", "-c", "SHA256SUMS")
	check.Dir = filepath.Dir(released(t, "SHA256SUMS"))
	wantIn(t, output(t, check), ".deb: OK", ".oci.tar: OK", ".docker.tar: OK", ".tgz: OK", ".cdx.json: OK", "image/Dockerfile: OK")

	binary, err := os.ReadFile(released(t, "raftkv_*_linux_ARCH"))
	proc.Must(t, err)
	text, err := os.ReadFile(released(t, "raftkv_*[0-9]_ARCH.cdx.json"))
	proc.Must(t, err)
	var sbom struct {
		Components []struct{ Name, Version string }
	}
	proc.Must(t, json.Unmarshal(text, &sbom))
	raft := output(t, exec.Command("go", "list", "-m", "github.com/hashicorp/raft"))
	wantIn(t, fmt.Sprint(sbom.Components), "{"+strings.TrimSpace(raft)+"}", "{stdlib 1.")
	wantIn(t, string(text), fmt.Sprintf("%x", sha256.Sum256(binary)))
}
