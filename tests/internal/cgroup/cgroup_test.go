package cgroup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// fakeKernel applies the rules of cgroup v2 to one directory and its children.
type fakeKernel struct {
	dir              string
	isRoot, readOnly bool
	procs, moved     []string
	enabled          bool
}

func (k *fakeKernel) write(path, text string) error {
	switch {
	case k.readOnly:
		return syscall.EACCES
	case path == filepath.Join(k.dir, "cgroup.subtree_control"):
		if len(k.procs) > 0 && !k.isRoot {
			return syscall.EBUSY
		}
		k.enabled = text == "+memory"
		return nil
	case filepath.Dir(filepath.Dir(path)) != k.dir:
		return syscall.EACCES
	case filepath.Base(path) == "cgroup.procs":
		return k.move(text)
	case !k.enabled:
		return syscall.ENOENT
	}
	return os.WriteFile(path, []byte(text), 0o600)
}

func (k *fakeKernel) move(pid string) error {
	k.procs = slices.DeleteFunc(k.procs, func(p string) bool { return p == pid })
	if pid == "forks" {
		k.procs = append(k.procs, "child")
	}
	if err := k.listProcesses(); err != nil {
		return err
	}
	if pid == "exits" {
		return syscall.ESRCH
	}
	k.moved = append(k.moved, pid)
	return nil
}

func (k *fakeKernel) listProcesses() error {
	return os.WriteFile(filepath.Join(k.dir, "cgroup.procs"), []byte(strings.Join(k.procs, "\n")), 0o600)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestVersion2(t *testing.T) {
	for _, test := range []struct {
		name, cgroup, member, controllers string
		kernel                            fakeKernel
		moved, failure                    string
	}{
		{"delegated", "/a", "/a", "cpu memory", fakeKernel{procs: []string{"1", "exits", "forks"}}, "1 forks child", ""},
		{"already moved", "/a", "/a/" + leafName, "memory", fakeKernel{enabled: true}, "", ""},
		{"container", "/", "/", "memory", fakeKernel{procs: []string{"1"}}, "1", ""},
		{"root", "/", "/", "memory", fakeKernel{procs: []string{"1"}, isRoot: true}, "", ""},
		{"no controller", "/a", "/a", "cpu pids", fakeKernel{procs: []string{"1"}}, "", "not delegated"},
		{"no permission", "/a", "/a", "memory", fakeKernel{procs: []string{"1"}, readOnly: true}, "", "permission denied"},
	} {
		t.Run(test.name, func(t *testing.T) {
			root, k := t.TempDir(), &test.kernel
			k.dir = filepath.Join(root, test.cgroup)
			must(t, os.MkdirAll(k.dir, 0o700))
			must(t, os.WriteFile(filepath.Join(k.dir, "cgroup.controllers"), []byte(test.controllers+"\n"), 0o600))
			must(t, k.listProcesses())

			g, err := hierarchy{root, k.write}.create("0::"+test.member+"\n", 4096)
			if got := strings.Join(k.moved, " "); got != test.moved {
				t.Errorf("moved %q, want %q", got, test.moved)
			}
			if test.failure != "" {
				if err == nil || !strings.Contains(err.Error(), test.failure) {
					t.Errorf("got %v, want %q", err, test.failure)
				}
				return
			}
			must(t, err)
			for name, want := range map[string]string{"memory.max": "4096", "memory.swap.max": "0"} {
				if got, err := os.ReadFile(filepath.Join(g.Dir, name)); string(got) != want {
					t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
				}
			}
		})
	}
}

func TestOOMKills(t *testing.T) {
	for files, text := range map[controllerFiles]string{
		v1: "oom_kill_disable 0\nunder_oom 0\noom_kill 2\n",
		v2: "low 0\nhigh 0\nmax 9\noom 3\noom_kill 2\noom_group_kill 0\n",
	} {
		g := &Group{Dir: t.TempDir(), files: files}
		must(t, os.WriteFile(filepath.Join(g.Dir, files.events), []byte(text), 0o600))
		if got, err := g.OOMKills(); got != 2 {
			t.Errorf("%s: got %d, %v, want 2", files.events, got, err)
		}
	}
}
