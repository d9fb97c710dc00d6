package poison

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"

	"github.com/raftkv/raftkv/cluster/datadir"
)

const (
	// maxCrashes is how many times one entry may crash a node before the node refuses to start.
	maxCrashes = 2
	// maxExits is like maxCrashes but counts exits of any cause. It is higher because an
	// unexplained SIGKILL usually comes from an operator or a test, although it may come from a
	// userspace OOM killer.
	maxExits = 5
	// recordSize is the size of the padded JSON record at the start of the crash file. The Go runtime
	// appends its crash report after it.
	recordSize = 512
)

// Entry identifies a log entry.
type Entry struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
}

// Suspect is the entry that the node was applying when it last died, and has not applied since. The
// zero value means none.
type Suspect struct {
	Entry
	// Exits counts the processes that died while applying the entry. Crashes counts how many of
	// those panicked, hit a fatal runtime error, or were killed by the kernel's OOM killer.
	Exits   int `json:"exits"`
	Crashes int `json:"crashes"`
	// Cause describes the last exit.
	Cause string `json:"cause"`
}

// Poisonous reports whether the entry has killed so many processes that the node must not retry it
// automatically.
func (s Suspect) Poisonous() bool { return s.Crashes >= maxCrashes || s.Exits >= maxExits }

// History is the crash file's summary of earlier processes.
type History struct {
	Suspect Suspect `json:"suspect,omitzero"`
	// Applied is the highest index that a process had applied when it shut down gracefully.
	Applied uint64 `json:"applied"`
}

// record is the content of the crash file.
type record struct {
	Cluster string `json:"cluster"`
	History
	// Running is the entry being applied. It is recorded only if the entry is slow or suspected, or
	// after a crash (see Watchdog.RecordTo).
	Running  Entry `json:"running,omitzero"`
	Panicked bool  `json:"panicked,omitempty"`
	// OOMKills is the kernel's OOM kill count at startup or when the last slow entry was recorded.
	OOMKills uint64 `json:"oom_kills"`
	Closed   bool   `json:"closed,omitempty"`
}

// CrashFile records which entry a process was applying when it died. It is written in place and
// never synced: the page cache outlives the process, and power loss is not the fault of any entry.
// It is not safe for concurrent use.
type CrashFile struct {
	f                   *os.File
	rec                 record
	recorder            recorder // writes rec while a Watchdog owns the file
	crashed             bool     // the previous process crashed, whether or not it was applying an entry
	capturesCrashOutput bool
}

// OpenCrashFile opens or creates the crash file of a locked data directory, and accounts for the
// exit of the previous process. A record of another cluster is discarded.
func OpenCrashFile(dir *os.Root, cluster string) (*CrashFile, error) {
	f, err := dir.OpenFile(datadir.CrashFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	c := &CrashFile{f: f, rec: record{Cluster: cluster, OOMKills: oomKills()}}
	c.recorder.write = c.write
	c.rec.History, c.crashed = readHistory(f, cluster)
	if err = c.write(c.rec); err == nil {
		err = f.Truncate(recordSize)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return c, nil
}

// ReadHistory reads the crash file of a stopped node without modifying it. A missing or corrupt
// file yields an empty History.
func ReadHistory(dir, cluster string) History {
	f, err := os.Open(filepath.Join(dir, datadir.CrashFile))
	if err != nil {
		return History{}
	}
	defer f.Close()
	h, _ := readHistory(f, cluster)
	return h
}

// Suspect returns the entry that earlier processes were applying when they died.
func (c *CrashFile) Suspect() Suspect { return c.rec.Suspect }

// CaptureRuntimeCrashes makes the Go runtime append its report of a fatal error, such as a stack
// overflow, to the file. Such errors run no deferred function. The setting is process-wide.
func (c *CrashFile) CaptureRuntimeCrashes() error {
	// All other writes use WriteAt, so only the runtime uses the file offset.
	if _, err := c.f.Seek(recordSize, io.SeekStart); err != nil {
		return err
	}
	c.capturesCrashOutput = true
	return debug.SetCrashOutput(c.f, debug.CrashOptions{})
}

// Close records a graceful exit and closes the file.
func (c *CrashFile) Close() error {
	var err error
	if c.capturesCrashOutput {
		err = debug.SetCrashOutput(nil, debug.CrashOptions{})
	}
	c.rec.Closed = true
	c.recorder.set(c.rec)
	c.recorder.flush()
	return errors.Join(err, c.f.Close())
}

func (c *CrashFile) write(rec record) error {
	text, err := json.Marshal(&rec)
	if err != nil {
		return err
	}
	text = append(text, bytes.Repeat([]byte{' '}, max(0, recordSize-1-len(text)))...)
	_, err = c.f.WriteAt(append(text, '\n'), 0)
	return err
}

// readHistory returns the history in f, updated to count the exit of the process that wrote it.
// crashed reports whether that exit was a crash.
func readHistory(f *os.File, cluster string) (h History, crashed bool) {
	buf := make([]byte, recordSize+1)
	n, _ := f.ReadAt(buf, 0) // a short read gives invalid JSON
	var last record
	if json.Unmarshal(buf[:min(n, recordSize)], &last) != nil || last.Cluster != cluster {
		return History{}, false
	}
	cause := "killed"
	switch {
	case last.Panicked:
		cause, crashed = "panic", true
	case n > recordSize:
		cause, crashed = "fatal runtime error", true
	case !last.Closed && oomKills() > last.OOMKills:
		cause, crashed = "out of memory", true
	}
	if last.Running.Index == 0 {
		return last.History, crashed
	}
	s := &last.Suspect
	if s.Entry != last.Running {
		*s = Suspect{Entry: last.Running}
	}
	s.Exits, s.Cause = s.Exits+1, cause
	if crashed {
		s.Crashes++
	}
	return last.History, crashed
}

// oomKills returns the number of kernel OOM kills since boot, across all cgroups, or 0 if
// unavailable. Tests replace it.
var oomKills = func() uint64 {
	text, _ := os.ReadFile("/proc/vmstat")
	return parseOOMKills(text)
}

func parseOOMKills(vmstat []byte) uint64 {
	_, text, _ := bytes.Cut(vmstat, []byte("\noom_kill "))
	text, _, _ = bytes.Cut(text, []byte("\n"))
	n, _ := strconv.ParseUint(string(text), 10, 64)
	return n
}
