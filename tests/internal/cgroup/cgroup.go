// Package cgroup runs processes under a memory limit that the kernel enforces. It needs Linux and root.
package cgroup

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// A Group is a child of this process's memory cgroup. Its limit includes the page cache.
type Group struct{ Dir string }

// New creates a Group with a limit in bytes and no swap.
func New(limit int64) (*Group, error) {
	parent, v1, err := own()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(parent, "raftkv-test-")
	if err != nil {
		return nil, err
	}
	limitFile, swapFile := "memory.max", "memory.swap.max"
	if v1 {
		limitFile, swapFile = "memory.limit_in_bytes", "memory.swappiness"
	}
	_ = os.WriteFile(filepath.Join(dir, swapFile), []byte("0"), 0) // a kernel without swap lacks the file
	if err := os.WriteFile(filepath.Join(dir, limitFile), strconv.AppendInt(nil, limit, 10), 0); err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	return &Group{Dir: dir}, nil
}

// own returns the directory of this process's memory cgroup.
func own() (dir string, v1 bool, err error) {
	text, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(text)) {
		switch fields := strings.SplitN(strings.TrimSpace(line), ":", 3); fields[1] {
		case "memory":
			return filepath.Join("/sys/fs/cgroup/memory", fields[2]), true, nil
		case "":
			dir = filepath.Join("/sys/fs/cgroup", fields[2])
		}
	}
	return dir, false, err
}

// Wrapper returns the start of a command line that runs the rest in g, with the same process ID.
func (g *Group) Wrapper() []string {
	return []string{"/bin/sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(g.Dir, "cgroup.procs")}
}

// Remove deletes g. It fails until the kernel has released all its processes.
func (g *Group) Remove() error { return os.Remove(g.Dir) }
