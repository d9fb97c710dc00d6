//go:build integration

// Package packaging tests the artifacts of make release: the Debian package under a real systemd,
// the minimal image as run by the compose file and the Helm chart, and the drop-in image in place of
// Redis's. Everything runs in namespaces.
package packaging

import (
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
	"github.com/raftkv/raftkv/tests/support/tier"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// releaseEnv names an existing release directory to test instead of building a release.
const releaseEnv = "RAFTKV_TEST_RELEASE"

// scratch is a directory shared by all tests.
var scratch string

func TestMain(m *testing.M) {
	if nightly := tier.Size(false, true); nightly { // for the releases, and the volumes of many pods
		tmpdir.UseDisk()
	}
	var err error
	if scratch, err = os.MkdirTemp("", "raftkv-packaging-"); err != nil {
		panic(err)
	}
	code := proc.Main(m)
	os.RemoveAll(scratch)
	os.Exit(code)
}

var sources = sync.OnceValues(proc.NoteSources)

// tool locates an executable installed by make deps or on the PATH.
func tool(t *testing.T, name string) string {
	t.Helper()
	root, err := sources()
	proc.Must(t, err)
	for _, path := range []string{filepath.Join(root, ".build/packaging/tools/bin", name), filepath.Join(root, ".build/packaging/kubernetes/bin", name), name} {
		if found, err := exec.LookPath(path); err == nil {
			return found
		}
	}
	t.Fatalf("%s is not installed: run make deps FOR=nightly", name)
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
func pack(binary, version string, flags ...string) (dir string, err error) {
	if dir, err = os.MkdirTemp(scratch, version+"-"); err != nil {
		return "", err
	}
	cmd := exec.Command("go", "run", "-C", "../../cmd/packaging", ".", "-out", dir, "-arch", runtime.GOARCH, "-version", version, "-binary", binary)
	cmd.Args = append(cmd.Args, flags...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return dir, nil
}

func wantIn(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is not in:\n%s", part, text)
		}
	}
}

// imageConfig is the part of an image's configuration that a runtime acts on.
type imageConfig struct {
	Env, Entrypoint, Cmd []string
	User, WorkingDir     string
	Volumes              map[string]struct{}
	Healthcheck          struct{ Test []string }
}

// unpackImage extracts the image in a Docker archive into root, and returns its name.
func unpackImage(t *testing.T, path, root string, config *imageConfig) (tag string) {
	t.Helper()
	archive := t.TempDir()
	output(t, exec.Command("tar", "xf", path, "-C", archive))
	read := func(name string, into any) {
		text, err := os.ReadFile(filepath.Join(archive, name))
		proc.Must(t, err)
		proc.Must(t, json.Unmarshal(text, into))
	}
	var manifest []struct {
		Config           string
		RepoTags, Layers []string
	}
	read("manifest.json", &manifest)
	read(manifest[0].Config, &struct{ Config any }{config})
	output(t, exec.Command("tar", "xf", filepath.Join(archive, manifest[0].Layers[0]), "-C", root))
	proc.Must(t, os.Chmod(root, 0o755))
	return manifest[0].RepoTags[0]
}
