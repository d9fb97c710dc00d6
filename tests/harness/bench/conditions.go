//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// recordConditions records the conditions before the run. It returns an error if they make the run
// impossible.
func (r *runner) recordConditions() (err error) {
	c := &r.res.Conditions
	c.Started, c.Rounds, c.Quick = r.started, r.Rounds, r.Scale.Keys != FullScale.Keys
	c.Go, c.Cores = runtime.Version(), runtime.NumCPU()
	if c.Filesystem, err = Filesystem(r.Work); err != nil {
		return err
	}
	if c.Load, err = loadAverage(); err != nil {
		return err
	}
	if c.Busy, err = busyShare(time.Second); err != nil {
		return err
	}
	if c.Fdatasync[0], err = fdatasync(r.Work); err != nil {
		return err
	}
	if r.ticks, err = cpuTimes(); err != nil {
		return err
	}
	c.Hypervisor = hypervisorIn(output("env", "LC_ALL=C", "lscpu"))
	c.Commit = output("git", "describe", "--always", "--dirty", "--abbrev=12")
	c.Kernel = output("uname", "-sr")
	c.CPU, c.MemoryGB = processor(), memoryGB()
	c.Versions, c.Flags = versions(), r.Flags
	if r.Baseline != "" {
		c.Versions[Baseline] = output(r.Baseline, "--version")
	}
	r.logf("load average %.2f, others use %.0f %% of the cores, fdatasync %.0f µs on %s", c.Load, 100*c.Busy, c.Fdatasync[0], c.Filesystem)
	for _, w := range c.Warnings() {
		r.logf("WARNING: %s", w)
	}
	return nil
}

// finishConditions completes the conditions after the run.
func (r *runner) finishConditions() (err error) {
	c := &r.res.Conditions
	c.Took = time.Since(r.started).Seconds()
	now, err := cpuTimes()
	if err != nil {
		return err
	}
	c.Steal = float64(now.stolen-r.ticks.stolen) / float64(max(1, now.all-r.ticks.all))
	c.Fdatasync[1], err = fdatasync(r.Work)
	return err
}

// Filesystem returns the type of the file system containing dir. It rejects in-memory file systems,
// where fsync costs nothing.
func Filesystem(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", err
	}
	kind := filesystemOf(dir, string(mounts))
	if kind == "tmpfs" || kind == "ramfs" {
		return "", fmt.Errorf("%s is on %s, an in-memory file system: choose a directory on a disk (DATA=DIR)", dir, kind)
	}
	return kind, nil
}

// filesystemOf returns the type of the mount containing dir: the longest matching mount point, and
// the last one on a tie.
func filesystemOf(dir, mountinfo string) (kind string) {
	longest := 0
	for line := range strings.Lines(mountinfo) {
		before, after, ok := strings.Cut(line, " - ")
		fields, types := strings.Fields(before), strings.Fields(after)
		if !ok || len(fields) < 5 || len(types) == 0 {
			continue
		}
		at := strings.TrimSuffix(unescape(fields[4]), "/")
		if (dir == at || strings.HasPrefix(dir, at+"/")) && len(at) >= longest {
			longest, kind = len(at), types[0]
		}
	}
	return kind
}

// unescape decodes the kernel's escapes, such as \040.
func unescape(text string) string {
	for _, octal := range []string{`\040`, `\011`, `\012`, `\134`} {
		code, _ := strconv.ParseUint(octal[1:], 8, 8)
		text = strings.ReplaceAll(text, octal, string(rune(code)))
	}
	return text
}

// fdatasync returns the median latency of a 64 B append followed by fdatasync, in microseconds.
func fdatasync(dir string) (micros float64, err error) {
	const appends = 2000
	f, err := os.CreateTemp(dir, "fdatasync-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	var all []float64
	line := make([]byte, 64)
	for range appends {
		start := time.Now()
		if _, err := f.Write(line); err != nil {
			return 0, err
		}
		if err := syscall.Fdatasync(int(f.Fd())); err != nil {
			return 0, err
		}
		all = append(all, microseconds(time.Since(start)))
	}
	return Median(all), nil
}

func loadAverage() (load float64, err error) {
	text, err := os.ReadFile("/proc/loadavg")
	if err == nil {
		_, err = fmt.Sscan(string(text), &load)
	}
	return load, err
}

// busyShare measures the utilization of all cores over an interval.
func busyShare(over time.Duration) (float64, error) {
	before, err := cpuTimes()
	if err != nil {
		return 0, err
	}
	time.Sleep(over) // the sampling interval
	after, err := cpuTimes()
	if err != nil || after.all == before.all {
		return 0, err
	}
	return float64(after.busy-before.busy) / float64(after.all-before.all), nil
}

// ticks is the CPU time of all cores since boot. busy includes stolen.
type ticks struct{ busy, stolen, all uint64 }

func cpuTimes() (ticks, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return ticks{}, err
	}
	return parseCPU(string(text))
}

// parseCPU sums the first line of /proc/stat. Guest time is already included in user time.
func parseCPU(text string) (t ticks, err error) {
	const idle, iowait, steal = 3, 4, 7
	line, _, _ := strings.Cut(text, "\n")
	fields := strings.Fields(line)
	if len(fields) < 5 || fields[0] != "cpu" {
		return t, errors.New("/proc/stat does not begin with cpu")
	}
	for i, field := range fields[1:min(len(fields), steal+2)] {
		count, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return t, fmt.Errorf("/proc/stat: %w", err)
		}
		t.all += count
		if i != idle && i != iowait {
			t.busy += count
		}
		if i == steal {
			t.stolen = count
		}
	}
	return t, nil
}

// output returns a command's output, or "unknown" if it fails.
func output(name string, args ...string) string {
	out, err := exec.Command(name, args...).Output()
	if err != nil {
		return "unknown"
	}
	return strings.TrimSpace(string(out))
}

// infoLine returns the first value for name in a file of "name : value" lines.
func infoLine(file, name string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return "unknown"
	}
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}

// hypervisorIn returns the name of the hypervisor in the output of lscpu, or "none".
func hypervisorIn(lscpu string) string {
	_, rest, virtual := strings.Cut(lscpu, "Hypervisor vendor:")
	switch {
	case virtual:
		name, _, _ := strings.Cut(rest, "\n")
		return strings.TrimSpace(name)
	case strings.Contains(lscpu, " GenuineIntel"), strings.Contains(lscpu, " AuthenticAMD"):
		return "none"
	}
	return "unknown" // other architectures do not report it
}

func processor() string { return infoLine("/proc/cpuinfo", "model name") }

func memoryGB() (gb float64) {
	var kib float64
	if _, err := fmt.Sscan(infoLine("/proc/meminfo", "MemTotal"), &kib); err != nil {
		return 0
	}
	return kib / (1 << 20)
}

// versions returns the versions of the binaries under comparison.
func versions() map[string]string {
	found := map[string]string{}
	for _, program := range []string{"redis-benchmark", "etcd"} {
		path, err := peers.Find(program)
		if err != nil {
			continue
		}
		if v, err := peers.Version(path, program); err == nil {
			found[program] = v
		}
	}
	for _, program := range []string{"redis-server", peers.Redis8, peers.Valkey9, peers.Kvrocks} {
		if path, err := peers.Find(program); err == nil {
			found[program] = output(path, "--version")
		}
	}
	return found
}
