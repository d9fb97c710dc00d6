//go:build linux

package peers

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// traced returns the strace command prefix that logs every disk sync with its time, plus the calls
// that reveal which writes are synchronous. The filter runs in the kernel, so other calls keep
// nearly full speed. strace runs as a child of the traced process, which keeps its PID.
func traced(file string) []string {
	return []string{
		"strace", "-D", "-f", "--seccomp-bpf", "-ttt", "-e", "trace=fsync,fdatasync,msync,sync_file_range,syncfs,openat,pwrite64,io_uring_enter", "-e", "signal=none",
		"-o", file, "--",
	}
}

func (p *processes) traceFile(n *node) string { return filepath.Join(p.opts.Dir, n.Name+".trace") }

// Syncs counts the disk syncs between two times. The system must have been started with Trace and
// then closed.
func (p *processes) Syncs(from, to time.Time) (count int, err error) {
	for _, n := range p.nodes {
		f, err := os.Open(p.traceFile(n))
		if err != nil {
			return 0, err
		}
		lines, t := bufio.NewScanner(f), trace{}
		for lines.Scan() {
			at, is := t.wait(lines.Text())
			if is && at >= seconds(from) && at < seconds(to) {
				count++
			}
		}
		err = lines.Err()
		f.Close()
		if err != nil {
			return 0, fmt.Errorf("%s: %w", p.traceFile(n), err)
		}
	}
	return count, nil
}

// trace is the parser state for strace -f -ttt output: the descriptors whose writes are
// synchronous, and the threads currently opening such a descriptor.
type trace struct{ descriptors, opening map[string]bool }

// wait parses a line holding a complete, unfinished or resumed call. It reports whether a disk sync
// starts there, and when.
func (t *trace) wait(line string) (at float64, is bool) {
	f := strings.Fields(line)
	if len(f) < 3 {
		return 0, false
	}
	thread, result := f[0], f[len(f)-1]
	name, rest, begins := strings.Cut(f[2], "(")
	switch {
	case strings.Contains(line, "<... openat resumed>"):
		t.opened(result, t.opening[thread])
		return 0, false
	case !begins:
		return 0, false
	case name == "openat":
		waits := strings.Contains(line, "O_DSYNC") || strings.Contains(line, "O_SYNC")
		if strings.HasSuffix(line, "<unfinished ...>") {
			t.note(&t.opening, thread, waits)
		} else {
			t.opened(result, waits)
		}
		return 0, false
	case name == "io_uring_enter" && (len(f) < 4 || f[3] == "0,"): // submits nothing; all of RaftKV's submissions are synchronous writes
		return 0, false
	case name == "pwrite64" && !t.descriptors[strings.TrimSuffix(rest, ",")]:
		return 0, false
	}
	at, err := strconv.ParseFloat(f[1], 64)
	return at, err == nil
}

// opened handles the result of an open: a descriptor, or a failure ending in ")".
func (t *trace) opened(result string, waits bool) {
	if _, err := strconv.Atoi(result); err == nil {
		t.note(&t.descriptors, result, waits)
	}
}

func (t *trace) note(of *map[string]bool, what string, is bool) {
	if *of == nil {
		*of = map[string]bool{}
	}
	(*of)[what] = is
}

func seconds(t time.Time) float64 { return float64(t.UnixNano()) / 1e9 }
