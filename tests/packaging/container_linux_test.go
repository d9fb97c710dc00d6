//go:build nightly

package packaging

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// engine runs the release's image as a container engine would. Its DNS is the image's /etc/hosts.
type engine struct {
	*network
	root, tag  string
	config     imageConfig
	containers []*container
}

// container keeps its volume across restarts but gets a new address.
type container struct {
	*sandbox
	names, env []string
	volume     string
}

func newEngine(t *testing.T) *engine {
	t.Helper()
	e := &engine{network: newNetwork(t), root: t.TempDir()}
	e.tag = unpackImage(t, released(t, "raftkv_*_ARCH.docker.tar"), e.root, &e.config)
	for _, dir := range []string{"proc", "tls"} {
		proc.Must(t, os.Mkdir(filepath.Join(e.root, dir), 0o755))
	}
	return e
}

// add creates a container with the given DNS names. Its volume starts as a copy of the image's
// directory.
func (e *engine) add(image string, env []string, names ...string) *container {
	e.t.Helper()
	if image != e.tag {
		e.t.Fatalf("the image is %s, not %s", e.tag, image)
	}
	c := &container{names: names, env: slices.Concat(e.config.Env, env), volume: filepath.Join(e.t.TempDir(), "volume")}
	output(e.t, exec.Command("cp", "-a", filepath.Join(e.root, "var/lib/raftkv"), c.volume))
	e.containers = append(e.containers, c)
	return c
}

// run starts a container with a read-only root. Its name resolves only afterwards.
func (e *engine) run(c *container) {
	e.t.Helper()
	const script = `root=$1; mount --bind -o ro "$root" "$root"; mount --bind "$2" "$root/var/lib/raftkv"
		mount -t proc proc "$root/proc"; mount -t tmpfs tmpfs "$root/tmp"; shift 2; exec env -i "$@"`
	user, group, _ := strings.Cut(e.config.User, ":")
	enter := []string{tool(e.t, "unshare"), "--root", e.root, "--wd", e.config.WorkingDir, "-S", user, "-G", group}
	c.sandbox = e.start(&syscall.SysProcAttr{}, script, slices.Concat([]string{e.root, c.volume}, c.env, enter, e.config.Entrypoint)...)
	var hosts []byte
	for _, known := range e.containers {
		if known.sandbox != nil {
			hosts = fmt.Appendln(hosts, known.ip, strings.Join(known.names, " "))
		}
	}
	proc.Must(e.t, os.WriteFile(filepath.Join(e.root, "etc/hosts"), hosts, 0o644))
	c.await("node started")
}

// probe runs a command in a container, with the container's user and environment.
func (e *engine) probe(c *container, command []string) error {
	user, group, _ := strings.Cut(e.config.User, ":")
	if out, err := c.enter(c.env, append([]string{"-S", user, "-G", group}, command...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", command, err, out)
	}
	return nil
}

func (e *engine) awaitProbe(command []string, all ...*container) {
	e.t.Helper()
	for _, c := range all {
		proc.Eventually(e.t, 2*proc.Timeout, c.ip+" passes its probe", func() error { return e.probe(c, command) })
	}
}

func TestImage(t *testing.T) {
	t.Parallel()
	e := newEngine(t)
	c := e.add(e.tag, []string{"RAFTKV_REQUIREPASS=secret"}, "kv")
	e.run(c)
	e.awaitProbe(e.config.Healthcheck.Test[1:], c)
	e.wantReply("OK", "-h", c.ip, "-a", "secret", "SET", "k", "v")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.cmd.Process.Pid))
	proc.Must(t, err)
	wantIn(t, string(status), "Uid:\t65532\t")
	proc.Must(t, c.end(syscall.SIGTERM))
	if strings.Contains(c.printed(), "sensitive files") {
		t.Error(c.printed())
	}
	e.run(c)
	e.wantReply("v", "-h", c.ip, "-a", "secret", "GET", "k")
	authorities, err := os.ReadFile(filepath.Join(e.root, "etc/ssl/certs/ca-certificates.crt"))
	if count := strings.Count(string(authorities), "BEGIN CERTIFICATE"); count < 50 {
		t.Errorf("%d CA certificates, %v", count, err)
	}
}

func TestCompose(t *testing.T) {
	t.Parallel()
	e := newEngine(t)
	config := exec.Command(tool(t, "docker-compose"), "-f", released(t, "compose.yaml"), "config", "--format", "json")
	config.Env = append(os.Environ(), "RAFTKV_PASSWORD=secret")
	var file struct {
		Services map[string]struct {
			Image       string
			Environment map[string]string
			Healthcheck struct{ Test []string }
		}
	}
	proc.Must(t, json.Unmarshal([]byte(output(t, config)), &file))
	for name, service := range file.Services {
		var env []string
		for variable, value := range service.Environment {
			env = append(env, variable+"="+value)
		}
		e.run(e.add(service.Image, env, name))
	}
	all := e.containers
	e.awaitProbe(file.Services["kv1"].Healthcheck.Test[1:], all...)
	for i, c := range all {
		e.wantReply(fmt.Sprint(i+1), "-h", c.ip, "-a", "secret", "APPEND", "k", "x")
	}
	_ = all[0].end(syscall.SIGKILL)
	e.wantReply("xxx", "-h", all[1].ip, "-a", "secret", "GET", "k")
}
