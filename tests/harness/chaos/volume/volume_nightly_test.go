//go:build linux && nightly

package volume

import (
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"
)

// The test needs root, for the mount namespace.
func TestFaults(t *testing.T) {
	dir := t.TempDir()
	run, mounted := make(chan *exec.Cmd), make(chan *Volume)
	defer close(run)
	results := make(chan string)
	go func() {
		runtime.LockOSThread() // never unlocked, so the namespace ends with this goroutine
		v, err := Mount(dir)
		if err != nil {
			t.Error(err)
		}
		mounted <- v
		for cmd := range run {
			out, _ := cmd.CombinedOutput() // a failure prints its reason
			results <- string(out)
		}
	}()
	v := <-mounted
	if v == nil {
		return
	}
	dd := func(name, args string) string {
		run <- exec.Command("dd", strings.Fields("status=none if=/dev/zero bs=64K of="+dir+"/"+name+" "+args)...)
		return <-results
	}

	const delay = 50 * time.Millisecond
	v.Slow(delay)
	for _, args := range []string{"conv=fsync", "conv=fdatasync", "oflag=direct,dsync"} {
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
