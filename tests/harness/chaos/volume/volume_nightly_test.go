//go:build linux && nightly

package volume

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// mount mounts a volume over dir. run runs a command that sees the volume, and returns its output. The caller must be
// root, for the mount namespace.
func mount(t *testing.T, dir string, o Options) (v *Volume, run func(name string, args ...string) string) {
	t.Helper()
	commands, outputs, mounted := make(chan *exec.Cmd), make(chan string), make(chan error)
	t.Cleanup(func() { close(commands) })
	go func() {
		runtime.LockOSThread() // never unlocked, so the namespace ends with this goroutine
		var err error
		v, err = Mount(dir, o)
		mounted <- err
		for cmd := range commands {
			out, _ := cmd.CombinedOutput() // a failure prints its reason
			outputs <- string(out)
		}
	}()
	if err := <-mounted; err != nil {
		t.Fatal(err)
	}
	return v, func(name string, args ...string) string {
		commands <- exec.Command(name, args...)
		return <-outputs
	}
}

func TestPageCacheOutlivesAProcess(t *testing.T) {
	dir := tmpdir.OnDisk(t)
	_, run := mount(t, dir, Options{})
	path := filepath.Join(dir, "file")
	// These writes bypass the volume, so a reader sees the second one only if the cached page is gone.
	for _, text := range []string{"old", "new"} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, want := run("cat", path), "old"; got != want {
			t.Fatalf("with %q on the real disk: got %q, want %q", text, got, want)
		}
	}
	const overwrite = `printf "$1" | dd status=none bs=3 conv=notrunc oflag="$2" of="$0"`
	for _, write := range []struct{ text, flag string }{{"one", "dsync"}, {"two", "direct"}} {
		if got := run("sh", "-c", overwrite, path, write.text, write.flag) + run("cat", path); got != write.text {
			t.Errorf("after a %s write through the volume: got %q, want %q", write.flag, got, write.text)
		}
	}
}

func TestFaults(t *testing.T) {
	t.Run("cached", func(t *testing.T) { checkFaults(t, Options{}) })
	t.Run("with stalls", func(t *testing.T) { checkFaults(t, Options{Stalls: new(Stalls)}) })
}

func checkFaults(t *testing.T, o Options) {
	dir := tmpdir.OnDisk(t)
	v, run := mount(t, dir, o)
	dd := func(name, args string) string {
		return run("dd", strings.Fields("status=none if=/dev/zero bs=64K of="+dir+"/"+name+" "+args)...)
	}

	const delay = 50 * time.Millisecond
	v.Slow(delay)
	for _, args := range []string{"conv=fsync", "conv=fdatasync", "oflag=dsync", "oflag=direct,dsync"} {
		began := time.Now()
		if out := dd("slow", "count=1 "+args); out != "" || time.Since(began) < delay {
			t.Errorf("%s took %s, want at least %s: %s", args, time.Since(began), delay, out)
		}
	}
	v.Heal()

	dd("sparse", "count=0 seek=256")
	v.Fill(1 << 20)
	for _, name := range []string{"sparse", "new"} {
		if out := dd(name, "count=32 conv=notrunc"); !strings.Contains(out, "No space") {
			t.Errorf("writing 2 MB to the %s file: got %q, want no space", name, out)
		}
	}
	if out := dd("slow", "count=1 conv=notrunc"); out != "" {
		t.Errorf("overwriting on a full volume: %s", out)
	}
	v.Heal()
	if out := dd("new", "count=32"); out != "" {
		t.Errorf("after Heal: %s", out)
	}
}

func TestStalls(t *testing.T) {
	dir, stalls := tmpdir.OnDisk(t), new(Stalls)
	t.Cleanup(stalls.Heal)
	_, run := mount(t, dir, Options{Stalls: stalls, Name: "v", Shared: true})
	const script = `cd "$0" && mkdir d && printf x >d/a-12.tmp && sync d/a-12.tmp && mv d/a-12.tmp d/QZ-7 && cat d/QZ-7 && rm -r d`
	if got := run("sh", "-c", script, dir); got != "x" {
		t.Fatalf("without a stall: got %q, want x", got)
	}
	places := stalls.Places()
	for _, want := range []Place{{"open", "v/d/a-*.tmp"}, {"write", "v/d/a-*.tmp"}, {"sync", "v/d/a-*.tmp"}, {"link", "v/d/*"}, {"stat", "v/d"}, {"read", "v/d/*"}} {
		if _, used := places[want]; !used {
			t.Errorf("%q is not among the places %q", want, slices.Collect(maps.Keys(places)))
		}
	}
	for place := range places {
		stall, output := stalls.Begin(func(p Place) bool { return p == place }), make(chan string)
		go func() { output <- run("sh", "-c", script, dir) }()
		for stall.String() != place.String() {
			select {
			case <-output:
				t.Fatalf("a stall of %q blocked nothing", place)
			case <-time.After(time.Millisecond):
			}
		}
		if stall.Heal(); <-output != "x" {
			t.Errorf("the script failed after a stall of %q", place)
		}
	}
}
