//go:build linux

package peers

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

func TestField(t *testing.T) {
	const text = "Name:\tx\nVmHWM:\t    2048 kB\nVmRSS:\t    1024 kB\n"
	if got, err := field(text, "VmRSS"); got != 1024 || err != nil {
		t.Errorf("VmRSS: %d, %v", got, err)
	}
	if _, err := field(text, "RSS"); err == nil {
		t.Error("a suffix of a name matched")
	}
}

// The parsers must match the /proc files of a real process.
func TestUsageOfThisProcess(t *testing.T) {
	before, err := UsageOf([]int{os.Getpid()})
	if err != nil {
		t.Fatal(err)
	}
	worked := func() time.Duration {
		var u syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
			t.Fatal(err)
		}
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	for start := worked(); worked()-start < 100*time.Millisecond; {
	}
	after, err := UsageOf([]int{os.Getpid()})
	if err != nil {
		t.Fatal(err)
	}
	if used := after.Since(before).CPU; used < 99*time.Millisecond || used > 2*time.Second {
		t.Errorf("100 ms of work are %s of CPU", used)
	}
	m, err := MemoryOf(os.Getpid())
	if err != nil || m.Resident < 1<<20 || m.Anonymous > m.Resident || m.Peak < m.Resident {
		t.Errorf("%+v, %v", m, err)
	}
}

func TestFindKnowsOtherNames(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir)
	if _, err := Find("redis-server"); err == nil || err.Error() != "there is no redis-server here (apt-get install redis-tools)" {
		t.Errorf("nothing there: %v", err)
	}
	check := filepath.Join(dir, "redis-check-rdb")
	if err := os.WriteFile(check, nil, 0o700); err != nil {
		t.Fatal(err)
	}
	if path, err := Find("redis-server"); path != check || err != nil {
		t.Errorf("%s, %v", path, err)
	}
	data := t.TempDir()
	link, err := serverNamed("redis-server", data)
	if err != nil || link != filepath.Join(data, "redis-server") {
		t.Fatalf("%s, %v", link, err)
	}
	if target, err := os.Readlink(link); target != check || err != nil {
		t.Errorf("it leads to %s, %v", target, err)
	}
}
