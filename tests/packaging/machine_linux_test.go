//go:build nightly

package packaging

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// boot starts an in-memory overlay of the host, with none of the host's services and with read-only
// kernel settings. Its arguments are an empty directory, the hostname, the init process, and
// packages to copy into /tmp.
const boot = `
cd "$1"; mount -t tmpfs tmpfs "$1"; cd "$1"; mkdir upper work root
hostname "$2"; init=$3; shift 3
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay root
cd root
rm -rf etc/systemd/system etc/systemd/system-generators lib/systemd/system/*.wants lib/systemd/system-generators \
	etc/fstab etc/hostname usr/sbin/policy-rc.d etc/dpkg/dpkg.cfg.d/* etc/apt/apt.conf.d/* var/lib/apt/lists/* var/lib/man-db/auto-update
mkdir -p etc/systemd/system/multi-user.target.wants
ln -s /lib/systemd/system/systemd-journald.service etc/systemd/system/multi-user.target.wants/
for dir in dev run; do mount -t tmpfs -o mode=755 tmpfs $dir; done
mount -t tmpfs tmpfs tmp
for node in null zero full random urandom; do cp -a /dev/$node dev/; done
mkdir dev/pts; mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts; ln -s pts/ptmx dev/ptmx
mount -t proc proc proc; mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys; mount -t cgroup2 cgroup2 sys/fs/cgroup
for deb; do cp "$deb" tmp/; done
mkdir .old; pivot_root . .old; cd /; umount -l /.old
echo booted
exec env -i container=test setpriv --bounding-set -sys_module,-sys_time,-sys_boot,-sys_rawio $init
`

const (
	withSystemd    = "/lib/systemd/systemd --unit=multi-user.target"
	withoutSystemd = "sleep infinity"
)

// machine is a Debian machine on which packages can be installed.
type machine struct{ *sandbox }

func (n *network) boot(name, init string, debs ...string) machine {
	t := n.t
	t.Helper()
	tool(t, "apt-get")
	tool(t, "/lib/systemd/systemd")
	group := newCgroup(t)
	defer group.Close()
	attr := &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWCGROUP, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	m := machine{n.start(attr, boot, append([]string{t.TempDir(), name, init}, debs...)...)}
	m.await("booted") // until then, commands would see the host's files
	if init == withSystemd {
		m.until("systemctl is-active multi-user.target")
		t.Cleanup(func() {
			if t.Failed() {
				log, _ := m.try("journalctl --no-pager -n 40 -o short-precise")
				t.Logf("%s:\n%s", name, log)
			}
		})
	}
	return m
}

// newCgroup creates a child cgroup for a systemd instance to manage.
func newCgroup(t *testing.T) *os.File {
	t.Helper()
	mount, _ := exec.Command("findmnt", "-fnt", "cgroup2", "-o", "TARGET").Output()
	own, err := os.ReadFile("/proc/self/cgroup")
	proc.Must(t, err)
	_, path, found := strings.Cut("\n"+string(own), "\n0::")
	if len(mount) == 0 || !found {
		t.Fatal("the test of the Debian package needs cgroup2")
	}
	dir, err := os.MkdirTemp(strings.TrimSpace(string(mount))+strings.TrimSpace(path), "raftkv-test-")
	proc.Must(t, err)
	t.Cleanup(func() {
		var groups []string
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				groups = append(groups, path)
			}
			return nil
		})
		for _, group := range slices.Backward(groups) {
			proc.Eventually(t, proc.Timeout, "the control group is removed", func() error { return os.Remove(group) })
		}
	})
	group, err := os.Open(dir)
	proc.Must(t, err)
	return group
}

func (m machine) try(script string) (string, error) {
	out, err := m.enter([]string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"}, "sh", "-ec", script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out)), err
}

// run runs a script as root and returns its output.
func (m machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	proc.Must(m.t, err)
	return out
}

func (m machine) want(script, want string) {
	m.t.Helper()
	if got := m.run(script); got != want {
		m.t.Fatalf("%s: got %q, want %q", script, got, want)
	}
}

// until runs a script until it succeeds.
func (m machine) until(script string) {
	m.t.Helper()
	proc.Eventually(m.t, proc.Timeout, script, func() error { _, err := m.try(script); return err })
}

func (m machine) install(deb string) string {
	m.t.Helper()
	return m.run("cd /tmp; apt install -y ./" + filepath.Base(deb))
}

func (m machine) awaitVoter() {
	m.t.Helper()
	m.run("raftkv health --config /etc/raftkv/raftkv.yaml --voter --wait 1m")
}
