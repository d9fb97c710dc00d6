package redisfiles

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	manifestPath = "appendonlydir/appendonly.aof.manifest"
	basePath     = "appendonlydir/appendonly.aof.1.base.rdb"
	incrPath     = "appendonlydir/appendonly.aof.1.incr.aof"
	manifest     = "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
	// upgraded is the manifest that Redis writes for a single AOF.
	upgraded = "file appendonly.aof seq 1 type b\n"
)

type tree = map[string]string

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func put(t *testing.T, dir string, files tree) string {
	t.Helper()
	for name, text := range files {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o640))
	}
	return dir
}

func read(t *testing.T, dir string) tree {
	files := tree{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			text, err := os.ReadFile(filepath.Join(dir, name))
			files[name] = string(text)
			return err
		}
		return err
	}))
	return files
}

func open(t *testing.T, l Layout, cluster string) *Set {
	t.Helper()
	s, err := Open(l, filepath.Join(l.Dir, "data"), cluster)
	must(t, err)
	return s
}

func save(t *testing.T, s *Set, data string) error {
	return s.Replace(t.Context(), false, func(w io.Writer) error {
		_, err := io.WriteString(w, data)
		return err
	})
}

// running returns the Set of a node that has saved data.
func running(t *testing.T, l Layout, data string) *Set {
	s := open(t, l, "c")
	_, _, err := s.Claim()
	must(t, errors.Join(err, save(t, s, data)))
	return s
}

func TestPrecedence(t *testing.T) {
	for _, tt := range []struct {
		layout Layout
		files  tree
		want   string
	}{
		{Layout{}, tree{}, ""},
		{Layout{}, tree{"dump.rdb": ""}, ""},
		{Layout{}, tree{"appendonly.aof": "a"}, ""},
		{Layout{}, tree{"dump.rdb": "d", manifestPath: manifest}, "dump.rdb"},
		{Layout{DBFilename: "x"}, tree{"dump.rdb": "d", "x": "x"}, "x"},
		{Layout{AppendOnly: true}, tree{"dump.rdb": "d"}, "dump.rdb"},
		{Layout{AppendOnly: true}, tree{"dump.rdb": "d", "appendonly.aof": ""}, "appendonly.aof"},
		{Layout{AppendOnly: true}, tree{"appendonly.aof": "a", manifestPath: manifest}, manifestPath},
		{Layout{AppendOnly: true}, tree{"dump.rdb": "d", incrPath: "i"}, manifestPath},
		{Layout{AppendOnly: true}, tree{"appendonly.aof": "a", manifestPath: upgraded}, "appendonly.aof"},
		{Layout{AppendOnly: true}, tree{"appendonly.aof": "a", manifestPath: upgraded, "appendonlydir/appendonly.aof": "b"}, manifestPath},
		{Layout{AppendOnly: true, AppendFilename: "x"}, tree{manifestPath: manifest, incrPath: "i"}, ""},
		{Layout{AppendOnly: true, AppendFilename: "x", AppendDirname: "y"}, tree{manifestPath: manifest, "y/x.manifest": manifest}, "y/x.manifest"},
	} {
		l := tt.layout
		l.Dir = put(t, t.TempDir(), tt.files)
		for _, got := range []string{l.Source(), open(t, l, "").Data().Path} {
			if got = strings.TrimPrefix(got, l.Dir+"/"); got != tt.want {
				t.Errorf("%+v with %v: got %q, want %q", tt.layout, tt.files, got, tt.want)
			}
		}
	}
}

// redisLoads returns the data that Redis loads, or false if a guard stops it.
func redisLoads(t *testing.T, l Layout) (string, bool) {
	files := read(t, l.Dir)
	data := files["appendonly.aof"]
	if _, has := files[manifestPath]; !l.AppendOnly {
		data = files["dump.rdb"]
	} else if has {
		data = files[basePath] + files[incrPath]
	}
	return data, !strings.HasSuffix(data, guard)
}

// The life of a node is cut short before each step that changes the directory.
func TestCrashAtEveryStep(t *testing.T) {
	for name, originals := range map[string]tree{
		"rdb":      {"dump.rdb": "redis"},
		"single":   {"dump.rdb": "older", "appendonly.aof": "redis"},
		"manifest": {"dump.rdb": "older", manifestPath: manifest, basePath: "red", incrPath: "is"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for steps := 0; crashAfter(t, originals, steps); steps++ {
			}
		})
	}
}

func crashAfter(t *testing.T, originals tree, steps int) (crashed bool) {
	l := Layout{Dir: put(t, t.TempDir(), originals), AppendOnly: len(originals) > 1}
	cluster, acknowledged := "", "redis"
	live := func(s *Set) (err error) {
		if cluster == "" {
			if _, err := s.Decide("c", s.Data(), "redis 7.0.0"); err != nil {
				return err
			}
			if err := s.step(func() error { cluster = "c"; return nil }); err != nil {
				return err
			}
		}
		if _, _, err := s.Claim(); err != nil {
			return err
		}
		for range 2 {
			acknowledged += "+"
			if err := save(t, s, acknowledged); err != nil {
				return err
			}
		}
		return s.Release()
	}
	s, left, errCrash := open(t, l, cluster), steps, errors.New("crash")
	s.crash = func() error {
		if left--; left < 0 {
			return errCrash
		}
		return nil
	}
	if err := live(s); err == nil {
		return false
	} else if !errors.Is(err, errCrash) {
		t.Fatal(err)
	}
	got, loads := redisLoads(t, l)
	s = open(t, l, cluster)
	switch {
	case l.AppendOnly && loads && got != acknowledged, !l.AppendOnly && !strings.HasPrefix(got, "redis"):
		t.Fatalf("after %d steps Redis loads %q, but %q was acknowledged", steps, got, acknowledged)
	case cluster != "" && s.Changed() != nil:
		t.Fatalf("after %d steps %v count as changed", steps, s.Changed())
	case acknowledged != "redis" && !open(t, l, "").Data().Stale && s.Data().Path != "":
		t.Fatalf("after %d steps %s passes for current", steps, s.Data().Path)
	}
	must(t, live(s))
	if got, loads := redisLoads(t, l); got != acknowledged || !loads || open(t, l, "").Data().Stale || s.Server() != "redis 7.0.0" {
		t.Fatalf("after %d steps and a restart Redis loads %q, want %q", steps, got, acknowledged)
	}
	kept, _ := filepath.Glob(filepath.Join(l.Dir, "redis-original-*"))
	if len(kept) != 1 || !maps.Equal(read(t, kept[0]), originals) {
		t.Fatalf("after %d steps the originals are not in %v: %v", steps, kept, read(t, l.Dir))
	}
	return true
}

func TestChangesOfAnotherServer(t *testing.T) {
	moved := "appendonlydir/appendonly.aof"
	for _, tt := range []struct {
		name    string
		removed string
		written tree
		changed []string
	}{
		{name: "copied volume", written: tree{"dump.rdb": "node", "appendonly.aof": "node"}},
		{name: "moved dump", removed: "dump.rdb"},
		{name: "idle Redis", removed: "appendonly.aof", written: tree{manifestPath: upgraded, moved: "node", incrPath: ""}},
		{name: "refused guard", removed: "appendonly.aof", written: tree{manifestPath: upgraded, moved: "node" + guard}},
		{name: "other server's AOF", written: tree{"appendonlydir/appendonly.aof2.1.incr.aof": "x"}},
		{name: "same size", written: tree{"dump.rdb": "edon"}, changed: []string{"dump.rdb"}},
		{name: "earlier save", written: tree{"dump.rdb": "first"}, changed: []string{"dump.rdb"}},
		{name: "appended", written: tree{"appendonly.aof": "node+"}, changed: []string{"appendonly.aof"}},
		{name: "incremental", removed: "appendonly.aof", written: tree{manifestPath: upgraded, moved: "node", incrPath: "+"}, changed: []string{incrPath}},
		{name: "flushed", removed: "appendonly.aof", written: tree{manifestPath: manifest, basePath: "", incrPath: ""}, changed: []string{manifestPath}},
	} {
		l := Layout{Dir: t.TempDir(), AppendOnly: true}
		s := running(t, l, "first")
		must(t, errors.Join(save(t, s, "node"), s.Release()))
		if tt.removed != "" {
			must(t, os.Remove(filepath.Join(l.Dir, tt.removed)))
		}
		s = open(t, Layout{Dir: put(t, l.Dir, tt.written), AppendOnly: true}, "c")
		got := s.Changed()
		for i := range got {
			got[i] = strings.TrimPrefix(got[i], l.Dir+"/")
		}
		if !slices.Equal(got, tt.changed) {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.changed)
		}
		if got != nil {
			if before := read(t, l.Dir); save(t, s, "next") == nil || !maps.Equal(read(t, l.Dir), before) {
				t.Errorf("%s: a save replaced the other server's file", tt.name)
			}
			continue
		}
		_, _, err := s.Claim()
		if files := read(t, l.Dir); err != nil || files["appendonly.aof"] != "node"+guard || files[manifestPath]+files[moved] != "" {
			t.Errorf("%s: got %v, %v", tt.name, files, err)
		}
	}
}

func TestFilesOfAnotherNodeAreChanged(t *testing.T) {
	l := Layout{Dir: t.TempDir()}
	must(t, running(t, l, "node").Release())
	if s, err := Open(l, "elsewhere", "d"); err != nil || s.Changed() == nil || l.IsKeptBy("elsewhere") {
		t.Errorf("another node takes the files for its own: %v", err)
	}
}

func TestDecideRefusesFilesInUse(t *testing.T) {
	l := Layout{Dir: put(t, t.TempDir(), tree{"appendonly.aof": "a"}), AppendOnly: true}
	s := open(t, l, "")
	put(t, l.Dir, tree{"appendonly.aof": "ab"})
	if _, err := s.Decide("c", s.Data(), ""); err == nil || len(read(t, l.Dir)) != 1 {
		t.Errorf("got %v and %v", err, read(t, l.Dir))
	}
}

func TestAOFIsGuardedWithoutAppendOnly(t *testing.T) {
	l := Layout{Dir: t.TempDir(), AppendOnly: true}
	must(t, running(t, l, "old").Release())
	must(t, running(t, Layout{Dir: l.Dir}, "new").Release())
	if got, loads := redisLoads(t, l); loads || open(t, l, "c").Changed() != nil {
		t.Errorf("Redis loads %q, or it counts as changed", got)
	}
}

func TestRedisTriesToStartBesideTheNode(t *testing.T) {
	l := Layout{Dir: t.TempDir(), AppendOnly: true}
	s := running(t, l, "old")
	must(t, os.Remove(l.single()))
	put(t, l.Dir, tree{manifestPath: upgraded, "appendonlydir/appendonly.aof": "old" + guard})
	must(t, errors.Join(save(t, s, "new"), s.Release()))
	if got, loads := redisLoads(t, l); got != "new" || !loads {
		t.Errorf("Redis loads %q", got)
	}
	s = running(t, l, "newer")
	must(t, os.Remove(l.single()))
	if err := s.Release(); err == nil || read(t, l.Dir)["appendonly.aof"] != guard {
		t.Errorf("without an AOF: got %v and %v", err, read(t, l.Dir))
	}
}
