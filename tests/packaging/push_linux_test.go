//go:build nightly

package packaging

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// registryUsers lets the user app log in with the password secret.
const registryUsers = "app:$2b$04$q5VIqSB6BME.x7V/VTof3OG6WVjaKEJGptEZFl3HxbbJ.X7x3iSfS\n"

const registryConfig = `version: 0.1
storage: {filesystem: {rootdirectory: data}}
auth: {htpasswd: {realm: test, path: users}}
http: {addr: %q}
`

// registry is the address of a real OCI registry.
type registry string

func startRegistry(t *testing.T) registry {
	t.Helper()
	dir, addr := t.TempDir(), ports.Free(t)
	proc.Must(t, os.WriteFile(filepath.Join(dir, "users"), []byte(registryUsers), 0o600))
	proc.Must(t, os.WriteFile(filepath.Join(dir, "config.yaml"), fmt.Appendf(nil, registryConfig, addr), 0o600))
	program, err := filepath.Abs("../../.build/registry/usr/bin/docker-registry")
	proc.Must(t, err)
	server := exec.Command(tool(t, program), "serve", "config.yaml")
	server.Dir = dir
	proc.Must(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	proc.Eventually(t, proc.Timeout, "the registry answers", func() error { return registry(addr).get("", new(any)) })
	return registry(addr)
}

// get decodes the reply to a request of the registry's API.
func (r registry) get(path string, into any) error {
	request, err := http.NewRequest("GET", "http://app:secret@"+string(r)+"/v2/"+path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Accept", "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json")
	reply, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, reply.Status)
	}
	return json.NewDecoder(reply.Body).Decode(into)
}

func pushCommand(dir, to, password string) *exec.Cmd {
	cmd := exec.Command("go", "run", "-C", "../../cmd/packaging", "./push", "-release", dir, "-registry", to)
	cmd.Env = append(os.Environ(), "REGISTRY_USER=app", "REGISTRY_PASSWORD="+password)
	return cmd
}

func releasedVersion(t *testing.T) string {
	return strings.TrimSuffix(strings.TrimPrefix(filepath.Base(released(t, "raftkv-*.tgz")), "raftkv-"), ".tgz")
}

func TestPush(t *testing.T) {
	t.Parallel()
	r, dir, version := startRegistry(t), filepath.Dir(released(t, "SHA256SUMS")), releasedVersion(t)
	to := string(r) + "/team"
	printed := output(t, pushCommand(dir, to, "secret"))
	if again := output(t, pushCommand(dir, to, "secret")); again != printed {
		t.Errorf("a second push: got %q, want %q", again, printed)
	}
	lines := regexp.MustCompile(`(?m)^([0-9a-f]{64})  `+string(r)+`/(.+)$`).FindAllStringSubmatch(printed, -1)
	if len(lines) != 3 {
		t.Fatalf("got %q, want the digests of two images and a chart", printed)
	}
	for _, m := range lines {
		proc.Must(t, r.get(m[2]+"/manifests/sha256:"+m[1], new(any)))
	}

	for _, image := range []string{"raftkv", "raftkv-drop-in"} {
		type list struct {
			Manifests []struct {
				Digest   string
				Platform struct{ OS, Architecture string }
			}
		}
		var got, want list
		proc.Must(t, r.get("team/"+image+"/manifests/"+version, &got))
		archives, err := filepath.Glob(filepath.Join(dir, image+"_*.oci.tar"))
		proc.Must(t, err)
		for _, archive := range archives {
			var one list
			proc.Must(t, json.Unmarshal([]byte(output(t, exec.Command("tar", "xOf", archive, "index.json"))), &one))
			want.Manifests = append(want.Manifests, one.Manifests...)
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, want %v", image, got, want)
		}
	}

	rendered := output(t, exec.Command(tool(t, "helm"), "template", "kv", "oci://"+to+"/charts/raftkv", "--version", version,
		"--plain-http", "--username", "app", "--password", "secret"))
	wantIn(t, rendered, fmt.Sprintf("image: %q", to+"/raftkv:"+version))
	notes := output(t, exec.Command("sh", "../../cmd/packaging/notes.sh", version, "URL", to))
	wantIn(t, notes, to+"/raftkv:"+version, to+"/raftkv-drop-in:"+version, "oci://"+to+"/charts/raftkv --version "+version)
}

func TestPushRefuses(t *testing.T) {
	t.Parallel()
	r, dir := startRegistry(t), filepath.Dir(released(t, "SHA256SUMS"))
	output(t, pushCommand(dir, string(r), "secret"))
	// A minimal image made of the drop-in image's archive is another image with the same name.
	changed := t.TempDir()
	output(t, exec.Command("sh", "-ec", `cd "$1"; cp "$2"/*_$3.oci.tar "$2"/*.tgz .; cp raftkv-drop-in_*.tar raftkv_*.tar; sha256sum r* >SHA256SUMS`,
		"sh", changed, dir, runtime.GOARCH))
	damaged := t.TempDir()
	output(t, exec.Command("sh", "-ec", `cd "$1"; cp "$2"/* .; echo >>"$(ls *.tgz)"`, "sh", damaged, changed))
	for _, tt := range []struct{ dir, to, password, want string }{
		{changed, string(r), "secret", "already exists with other content"},
		{damaged, string(r) + "/new", "secret", "does not match SHA256SUMS"},
		{dir, string(r) + "/new", "wrong", "UNAUTHORIZED"},
		{t.TempDir(), string(r), "secret", "run make release first"},
		// These have no release to push, so that nothing leaves the machine even if the check fails.
		{t.TempDir(), "", "", "invalid registry"},
		{t.TempDir(), "team", "", "invalid registry"},
		{t.TempDir(), string(r) + "/Team", "", "invalid registry"},
	} {
		if out, err := pushCommand(tt.dir, tt.to, tt.password).CombinedOutput(); err == nil || !strings.Contains(string(out), tt.want) {
			t.Errorf("to %q: got %v, %q, want an error with %q", tt.to, err, out, tt.want)
		}
	}
	var catalog struct{ Repositories []string }
	proc.Must(t, r.get("_catalog", &catalog))
	if got, want := fmt.Sprint(catalog.Repositories), "[charts/raftkv raftkv raftkv-drop-in]"; got != want {
		t.Errorf("repositories: got %s, want %s", got, want)
	}
}

// The command is in a module of its own, whose tests ./... does not reach.
func TestPushToTokenRegistry(t *testing.T) {
	t.Parallel()
	output(t, exec.Command("go", "test", "-C", "../../cmd/packaging", "./push"))
}
