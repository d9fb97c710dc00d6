// Package cgroup runs processes under a memory limit that the kernel enforces. It needs Linux, and either root or a
// delegated cgroup v2. It changes nothing outside the cgroup in which this process was started.
package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// A Group is a child of the memory cgroup in which this process was started. Its limit includes the page cache.
type Group struct {
	Dir string

	files controllerFiles
}

// controllerFiles names the files of one version of the memory controller.
type controllerFiles struct{ limit, swap, events string }

var (
	v1 = controllerFiles{"memory.limit_in_bytes", "memory.swappiness", "memory.oom_control"}
	v2 = controllerFiles{"memory.max", "memory.swap.max", "memory.events"}
)

// New creates a Group with a limit in bytes and no swap.
func New(limit int64) (*Group, error) {
	membership, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	return hierarchy{"/sys/fs/cgroup", writeExisting}.create(string(membership), limit)
}

// Wrapper returns the start of a command line that runs the rest in g, with the same process ID.
func (g *Group) Wrapper() []string {
	return []string{"/bin/sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(g.Dir, "cgroup.procs")}
}

// OOMKills returns the number of processes in g that the kernel has killed for lack of memory.
func (g *Group) OOMKills() (kills int, err error) {
	text, err := os.ReadFile(filepath.Join(g.Dir, g.files.events))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\noom_kill ")
	if _, err := fmt.Sscan(rest, &kills); err != nil {
		return 0, fmt.Errorf("oom_kill in %s: %w", g.files.events, err)
	}
	return kills, nil
}

// Remove deletes g. It fails until the kernel has released all its processes.
func (g *Group) Remove() error { return os.Remove(g.Dir) }

// FallbackWarning returns the warning for a test that uses GOMEMLIMIT because New fails, or "" if New works.
func FallbackWarning() string {
	g, err := New(1 << 30)
	if err != nil {
		return fmt.Sprintf("WARNING: no memory cgroup, so the memory tests fall back to GOMEMLIMIT and judge by peak RSS: %v", err)
	}
	_ = g.Remove() // it never had a process
	return ""
}

// MaxResident returns the peak resident size that is acceptable for a node with the given GOMEMLIMIT. It adds what a
// node in a cgroup sets aside for the collector's lag.
func MaxResident(softLimit int64) int64 { return softLimit + 16<<20 + softLimit/25 }

// A hierarchy is the mounted cgroup file system. Tests replace write to imitate the kernel.
type hierarchy struct {
	root  string
	write func(path, text string) error
}

// leafName is the child to which enableMemory moves the processes of a cgroup.
const leafName = "raftkv-test-runner"

// create creates a Group for the process whose /proc/self/cgroup is membership.
func (h hierarchy) create(membership string, limit int64) (*Group, error) {
	parent, files, err := h.parent(membership)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "raftkv-test-")
	if err != nil {
		return nil, err
	}
	_ = h.write(filepath.Join(dir, files.swap), "0") // a kernel without swap lacks the file
	if err := h.write(filepath.Join(dir, files.limit), strconv.FormatInt(limit, 10)); err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	return &Group{Dir: dir, files: files}, nil
}

// parent returns the cgroup in which the process was started, ready for children with memory limits.
func (h hierarchy) parent(membership string) (dir string, files controllerFiles, err error) {
	for line := range strings.Lines(membership) {
		switch fields := strings.SplitN(strings.TrimSpace(line), ":", 3); fields[1] {
		case "memory":
			return filepath.Join(h.root, "memory", fields[2]), v1, nil
		case "":
			dir = filepath.Join(h.root, strings.TrimSuffix(fields[2], "/"+leafName))
		}
	}
	if dir == "" {
		return "", files, errors.New("this process is in no memory cgroup")
	}
	return dir, v2, h.enableMemory(dir)
}

// enableMemory gives the children of a v2 cgroup the memory controller. Except at the root, the kernel refuses that
// while the cgroup has processes of its own, such as this one, go test and make. enableMemory therefore moves those
// processes to a child cgroup, where they stay, still under the parent's limits. Several processes may call it at once.
func (h hierarchy) enableMemory(dir string) error {
	const maxAttempts = 100 // a process may fork before it is moved
	available, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	if err != nil {
		return err
	}
	if !slices.Contains(strings.Fields(string(available)), "memory") {
		return fmt.Errorf("the memory controller is not delegated to %s", dir)
	}
	for range maxAttempts {
		if err = h.write(filepath.Join(dir, "cgroup.subtree_control"), "+memory"); !errors.Is(err, syscall.EBUSY) {
			break
		}
		if err := h.moveProcesses(dir, filepath.Join(dir, leafName)); err != nil {
			return err
		}
	}
	return err
}

func (h hierarchy) moveProcesses(from, to string) error {
	if err := os.Mkdir(to, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	pids, err := os.ReadFile(filepath.Join(from, "cgroup.procs"))
	if err != nil {
		return err
	}
	for pid := range strings.FieldsSeq(string(pids)) {
		if err := h.write(filepath.Join(to, "cgroup.procs"), pid); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}

// writeExisting never creates the file, so that an ordinary directory cannot pass for a cgroup.
func writeExisting(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
