//go:build integration

package packaging

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// dropIn is the unpacked drop-in image, which all tests share and none modifies.
var dropIn struct {
	once       sync.Once
	root, sbom string // root is empty if unpacking has failed
	config     imageConfig
}

// unpackDropIn packages the binary of the other tests, unless releaseEnv names a release.
func unpackDropIn(t *testing.T) {
	t.Helper()
	dropIn.once.Do(func() {
		dir, root := os.Getenv(releaseEnv), filepath.Join(scratch, "drop-in")
		if dir == "" {
			var err error
			dir, err = pack(proc.Build(t), "0.0.1", "-only", "drop-in")
			proc.Must(t, err)
		}
		archives, err := filepath.Glob(filepath.Join(dir, "raftkv-drop-in_*_"+runtime.GOARCH+".docker.tar"))
		if len(archives) != 1 {
			t.Fatalf("drop-in images in %s: %v, %v", dir, archives, err)
		}
		proc.Must(t, os.Mkdir(root, 0o755))
		unpackImage(t, archives[0], root, &dropIn.config)
		for _, mountPoint := range []string{"dev", "lib", "lib64", "opt/bitnami/redis/mounted-etc", "proc", "run/secrets", "bitnami/redis/data", "var/lib/redis"} {
			proc.Must(t, os.MkdirAll(filepath.Join(root, mountPoint), 0o755))
		}
		proc.Must(t, os.WriteFile(filepath.Join(root, "etc/hosts"), nil, 0o644))
		dropIn.root, dropIn.sbom = root, strings.TrimSuffix(archives[0], ".docker.tar")+".cdx.json"
	})
	if dropIn.root == "" {
		t.Fatal("the drop-in image could not be built")
	}
}

// service is a service of a compose file, with one volume.
type service struct {
	name     string
	redis    *realredis.Reference // the server of its original image
	command  []string
	health   []string // as in a compose file: CMD and arguments, or CMD-SHELL and a script
	env      []string
	user     string // empty for the image's
	caps     string // the capability bounding set, as for setpriv; empty for all
	conf     string // mounted read-only at /usr/local/etc/redis/redis.conf
	password string // what the application uses

	volume  string            // the directory on the host
	mountAt string            // where volume is mounted; empty for the image's volume, which is otherwise anonymous
	mounted map[string]string // further read-only mounts, from the container's path to the host's
}

// project is a compose project: a network with DNS names.
type project struct {
	*network
	hostsFile string
	addresses map[string]string // by service
}

func newProject(t *testing.T) *project {
	t.Helper()
	unpackDropIn(t)
	return &project{newNetwork(t), filepath.Join(t.TempDir(), "hosts"), map[string]string{}}
}

// newVolume returns an empty directory that belongs to root, as a bind mount does.
func newVolume(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "volume")
	proc.Must(t, os.Mkdir(dir, 0o755))
	return dir
}

// instance is a container of a service.
type instance struct {
	*sandbox
	service
	project *project
}

// create starts a new container from the drop-in image. Only its volume outlives it.
func (p *project) create(s service) *instance {
	p.t.Helper()
	if os.Getenv(releaseEnv) == "" { // unlike a release, the tests' binary is linked dynamically
		return p.run(s, hostLibraries())
	}
	return p.run(s, nil)
}

// officialEntrypoint does what the entry point of the official images does.
const officialEntrypoint = `#!/bin/sh
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
case $1:$(id -u) in *-server:0)
	find . ! -user redis -exec chown redis {} +
	set -- busybox nsenter -F -S 999 -G 999 -- "$@"
esac
umask 077
exec "$@"
`

// createOriginal is like create, with the real server and client in place of RaftKV's.
func (p *project) createOriginal(s service) *instance {
	t := p.t
	t.Helper()
	server, err := s.redis.Command()
	proc.Must(t, err)
	bin := newVolume(t)
	scripts := map[string]string{"docker-entrypoint.sh": officialEntrypoint}
	for _, name := range []string{"redis", "valkey"} {
		scripts[name+"-server"] = "#!/bin/sh\nexec /opt/bin/redis-server \"$@\" --protected-mode no\n" // the images patch this default
		scripts[name+"-cli"] = "#!/bin/sh\nexec /opt/bin/redis-cli \"$@\"\n"
	}
	for name, text := range scripts {
		proc.Must(t, executable.Write(filepath.Join(bin, name), text))
	}
	mounts := hostLibraries()
	mounts["/opt"], mounts["/usr/local/bin"] = filepath.Dir(filepath.Dir(server.Path)), bin
	return p.run(s, mounts)
}

func hostLibraries() map[string]string {
	mounts := map[string]string{"/lib": "/lib"}
	if _, err := os.Stat("/lib64"); err == nil {
		mounts["/lib64"] = "/lib64"
	}
	return mounts
}

// run starts the image's entry point with a read-only root. mounts maps further paths in the
// container to the host's.
func (p *project) run(s service, mounts map[string]string) *instance {
	t := p.t
	t.Helper()
	p.addresses[s.name] = fmt.Sprintf("10.0.0.%d", p.hosts+1)
	hosts := "127.0.0.1 localhost\n"
	for name, ip := range p.addresses {
		hosts += ip + " " + name + "\n"
	}
	etc := newVolume(t)
	proc.Must(t, os.WriteFile(p.hostsFile, []byte(hosts), 0o644))
	proc.Must(t, os.Mkdir(filepath.Join(etc, "redis"), 0o755))
	proc.Must(t, os.WriteFile(filepath.Join(etc, "redis", "redis.conf"), []byte(s.conf), 0o644))
	readOnly := map[string]string{"/etc/hosts": p.hostsFile, "/usr/local/etc": etc}
	maps.Copy(readOnly, mounts)
	maps.Copy(readOnly, s.mounted)

	script := `root=$1; mount --bind -o ro "$root" "$root"; mount --rbind /dev "$root/dev"
		mount -t proc proc "$root/proc"; mount -t tmpfs tmpfs "$root/tmp"` + "\n"
	for inside, outside := range readOnly {
		script += fmt.Sprintf("mount --bind -o ro '%s' \"$root%s\"\n", outside, inside)
	}
	for inside, outside := range s.volumes(t) {
		script += fmt.Sprintf("mount --bind '%s' \"$root%s\"\n", outside, inside)
	}
	enter := []string{tool(t, "unshare"), "--root", dropIn.root, "--wd", dropIn.config.WorkingDir}
	if s.caps != "" { // the runtime's chroot needs a capability too
		enter = slices.Concat([]string{tool(t, "setpriv"), "--bounding-set", s.caps + ",+sys_chroot"}, enter)
	}
	command := s.command
	if command == nil {
		command = dropIn.config.Cmd
	}
	args := slices.Concat([]string{dropIn.root}, dropIn.config.Env, s.env, enter, s.userFlags(), dropIn.config.Entrypoint, command)
	return &instance{p.start(&syscall.SysProcAttr{}, script+`shift; exec env -i "$@"`, args...), s, p}
}

// volumes maps the writable paths in the container to the host's.
func (s service) volumes(t *testing.T) map[string]string {
	all := map[string]string{}
	for inside := range dropIn.config.Volumes {
		if all[inside] = s.volume; s.mountAt != "" {
			all[inside] = filepath.Join(t.TempDir(), strings.Repeat("0f", 32), "_data") // as Docker names it
			proc.Must(t, os.MkdirAll(all[inside], 0o755))
			proc.Must(t, os.Chmod(all[inside], 0o777|os.ModeSticky))
		}
	}
	if s.mountAt != "" {
		all[s.mountAt] = s.volume
	}
	return all
}

// userFlags returns the flags with which unshare and nsenter switch to the container's user.
func (s service) userFlags() []string {
	user, group, ok := strings.Cut(cmp.Or(s.user, dropIn.config.User), ":")
	if !ok {
		return nil
	}
	return []string{"-S", user, "-G", group}
}

// exec is docker exec. It returns the standard output.
func (c *instance) exec(command ...string) (string, error) {
	var printed strings.Builder
	cmd := c.enter(slices.Concat(dropIn.config.Env, c.env), slices.Concat(c.userFlags(), []string{"--"}, command)...)
	cmd.Stderr = &printed
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s%s", command, err, out, &printed)
	}
	return string(out), err
}

func (c *instance) mustExec(command ...string) string {
	c.t.Helper()
	out, err := c.exec(command...)
	proc.Must(c.t, err)
	return out
}

// awaitHealthy waits until the service's health check passes.
func (c *instance) awaitHealthy() *instance {
	c.t.Helper()
	check := c.health[1:]
	if c.health[0] == "CMD-SHELL" {
		check = []string{"/bin/sh", "-c", c.health[1]}
	}
	proc.Eventually(c.t, proc.Timeout, c.name+" is healthy", func() error {
		if c.status("State") == "Z (zombie)" {
			c.t.Fatalf("%s has exited", c.name)
		}
		if root, _ := os.Readlink(fmt.Sprintf("/proc/%d/root", c.cmd.Process.Pid)); root != dropIn.root {
			return fmt.Errorf("the root directory is still %q", root)
		}
		if !c.listens() { // much cheaper than a failing check
			return errors.New("nothing listens")
		}
		_, err := c.exec(check...)
		return err
	})
	return c
}

// listens reports whether the container has a socket on port 6379.
func (c *instance) listens() bool {
	return slices.ContainsFunc([]string{"tcp", "tcp6"}, func(table string) bool {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/%s", c.cmd.Process.Pid, table))
		return strings.Contains(string(text), fmt.Sprintf(":%04X ", 6379))
	})
}

// status returns a field of /proc/PID/status for the container's first process.
func (c *instance) status(field string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.cmd.Process.Pid))
	return statusField(string(text), field)
}

// serverStatus is like status, for the server's process.
func (c *instance) serverStatus(field string) string {
	return statusField(c.mustExec("sh", "-c", `cat $(grep -lE '^Name:.(redis|valkey)-server$' /proc/[0-9]*/status 2>/dev/null)`), field)
}

func statusField(text, field string) string {
	_, rest, _ := strings.Cut(text, "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\n")
	return strings.Join(strings.Fields(value), " ")
}

// exposed returns the TCP ports on which other containers can connect.
func (c *instance) exposed() (ports []string) {
	c.t.Helper()
	for line := range strings.Lines(output(c.t, inNetworkOf(c.cmd.Process.Pid, "ss", "-Hltn"))) {
		if addr := strings.Fields(line)[3]; !strings.HasPrefix(addr, "127.") && !strings.HasPrefix(addr, "[::1]") {
			ports = append(ports, addr[strings.LastIndexByte(addr, ':')+1:])
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// awaitExit waits for the container to exit, and returns its exit status.
func (c *instance) awaitExit() int {
	timer := time.AfterFunc(proc.Timeout, func() { _ = c.cmd.Process.Kill() })
	defer timer.Stop()
	_ = c.cmd.Wait() // the status tells
	return c.cmd.ProcessState.ExitCode()
}

// stop is docker stop.
func (c *instance) stop() {
	c.t.Helper()
	proc.Must(c.t, c.cmd.Process.Signal(syscall.SIGTERM))
	if status := c.awaitExit(); status != 0 {
		c.t.Fatalf("%s exits with %d after SIGTERM", c.name, status)
	}
}

// application returns a client in another container, which sends the given lines.
func (c *instance) application(lines string) *exec.Cmd {
	cmd := inNetworkOf(c.project.pid, "redis-cli", "-h", c.ip)
	if cmd.Stdin = strings.NewReader(lines); c.password != "" {
		cmd.Env = append(os.Environ(), "REDISCLI_AUTH="+c.password)
	}
	return cmd
}
