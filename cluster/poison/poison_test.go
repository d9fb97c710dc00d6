package poison

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/fsm/entry"
)

const cluster = "cluster"

var batch = &entry.Batch{Proposals: []entry.Proposal{{Client: 7, Commands: []entry.Command{{Args: bytes.Fields([]byte("SET key private"))}}}}}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// start starts the watchdog of a simulated process, inside a synctest bubble.
func start(t *testing.T, dir string, log *slog.Logger) (w *Watchdog, stop func()) {
	root, err := os.OpenRoot(dir)
	must(t, err)
	defer root.Close()
	file, err := OpenCrashFile(root, cluster)
	must(t, err)
	w = NewWatchdog(Config{Log: log, Ticker: ticker.NewTicker(), Client: func(id int64) string { return fmt.Sprint("client", id) }})
	w.RecordTo(file, 100)
	ctx, cancel := context.WithCancel(t.Context())
	go w.Watch(ctx)
	return w, func() {
		cancel()
		synctest.Wait()
		w.Close()
	}
}

// process is a simulated process that applies an entry and then dies in the given way.
type process struct {
	index uint64
	after time.Duration
	end   string // kill, oom, fatal, panic, or "finish" (killed after the entry completes)
}

// run simulates the process, and leaves the crash file as it was at the moment of death.
func (l process) run(t *testing.T, dir string, oomCount *uint64) {
	path := filepath.Join(dir, datadir.CrashFile)
	w, stop := start(t, dir, slog.New(slog.DiscardHandler))
	var content []byte
	func() {
		defer func() { _ = recover() }()
		w.Run(Entry{l.index, 1}, batch, func() {
			time.Sleep(l.after)
			content, _ = os.ReadFile(path)
			if l.end == "panic" {
				panic("bug")
			}
		})
	}()
	switch l.end {
	case "panic":
		content, _ = os.ReadFile(path)
	case "finish":
		synctest.Wait()
		content, _ = os.ReadFile(path)
	case "fatal":
		content = append(content, "goroutine 1 [running]:\n"...)
	case "oom":
		*oomCount++
	}
	stop()
	must(t, os.WriteFile(path, content, 0o600))
}

func TestCrashCounting(t *testing.T) {
	const slow = 100 * time.Millisecond
	var oomCount uint64
	defer func(f func() uint64) { oomKills = f }(oomKills)
	oomKills = func() uint64 { return oomCount }
	for _, tt := range []struct {
		name  string
		lives []process // if cause is set, the node must refuse to start after the last process
		cause string    // empty if the node must always start
	}{
		{"two panics", []process{{5, 0, "panic"}, {5, 0, "panic"}}, "panic"},
		{"two OOM kills", []process{{5, slow, "oom"}, {5, 0, "oom"}}, "out of memory"},
		{"two fatal errors", []process{{5, slow, "fatal"}, {5, 0, "fatal"}}, "fatal runtime error"},
		{"a first crash before the first poll", []process{{5, 0, "oom"}, {5, 0, "oom"}, {5, 0, "oom"}}, "out of memory"},
		{"a kill between two panics", []process{{5, 0, "panic"}, {5, 0, "kill"}, {5, 0, "panic"}}, "panic"},
		{"five kills in an entry that never ends", []process{{5, slow, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}}, "killed"},
		{"kills in a slow entry that ends once", []process{
			{5, slow, "kill"}, {5, slow, "kill"}, {5, slow, "kill"}, {5, slow, "kill"}, {5, slow, "finish"}, {5, slow, "kill"}, {5, slow, "kill"},
		}, ""},
		{"kills in fast entries", []process{{5, 0, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}, {5, 0, "kill"}}, ""},
		{"crashes in different entries", []process{{5, slow, "oom"}, {6, slow, "oom"}, {7, 0, "panic"}}, ""},
		{"a success between two crashes", []process{{5, 0, "panic"}, {5, 0, "finish"}, {5, 0, "panic"}}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				for i, l := range tt.lives {
					l.run(t, dir, &oomCount)
					s := ReadHistory(dir, cluster).Suspect
					want := tt.cause != "" && i == len(tt.lives)-1
					if s.Poisonous() != want || want && (s.Cause != tt.cause || s.Index != 5) {
						t.Fatalf("after process %d: %+v, want poisonous = %v", i+1, s, want)
					}
				}
				before := ReadHistory(dir, cluster)
				_, stop := start(t, dir, slog.New(slog.DiscardHandler))
				stop()
				if got := ReadHistory(dir, cluster); got != before {
					t.Errorf("a start without entries changed %+v to %+v", before, got)
				}
				if got := ReadHistory(dir, "other"); got != (History{}) {
					t.Errorf("another cluster inherits %+v", got)
				}
			})
		})
	}
}

func TestParseOOMKills(t *testing.T) {
	for vmstat, want := range map[string]uint64{"drop_slab 3\noom_kill 12\nnuma_pte_updates 4\n": 12, "drop_slab 3\n": 0, "": 0} {
		if got := parseOOMKills([]byte(vmstat)); got != want {
			t.Errorf("%q: got %d, want %d", vmstat, got, want)
		}
	}
}

func TestSlowEntry(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		w, stop := start(t, dir, slog.New(slog.NewTextHandler(&log, nil)))
		defer stop()
		w.Run(Entry{4, 1}, batch, func() { time.Sleep(SlowAfter - time.Millisecond) })
		time.Sleep(time.Minute) // the watchdog goes to sleep
		w.Run(Entry{5, 1}, batch, func() {
			time.Sleep(2 * time.Second)
			synctest.Wait()
			if got := w.Slow(); got.Index != 5 || got.Running != 2*time.Second || got.Total != 1 {
				t.Errorf("while the entry runs: %+v", got)
			}
			got := log.String()
			if strings.Count(got, "\n") != 1 || !strings.Contains(got, `index=5`) || !strings.Contains(got, `commands="SET \"key\"" client=client7`) {
				t.Errorf("while the entry runs, the log has %s", got)
			}
		})
		if got := w.Slow(); got.Index != 0 || got.Total != 1 || !strings.Contains(log.String(), "index=5 took=2s") {
			t.Errorf("afterwards: %+v, and the log has %s", got, &log)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if w.polling {
			t.Error("an idle watchdog still polls")
		}
	})
	if got := ReadHistory(dir, cluster); got != (History{Applied: 5}) {
		t.Errorf("after a graceful exit: %+v", got)
	}
}

func TestHungCrashFileStopsNoEntry(t *testing.T) {
	for _, tt := range []struct {
		name       string
		traceUntil uint64
		wantDelay  time.Duration
	}{{"slow entries", 0, 0}, {"a replay after a crash", 100, writeTimeout}} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				w, stop := start(t, dir, slog.New(slog.DiscardHandler))
				defer stop()
				healed, file := make(chan struct{}), w.file
				w.traceUntil = tt.traceUntil
				file.recorder.write = func(rec record) error {
					<-healed
					return file.write(rec)
				}
				const entries, each = 3, 100 * time.Millisecond
				began := time.Now()
				for i := range uint64(entries) {
					w.Run(Entry{1 + i, 1}, batch, func() { time.Sleep(each) })
				}
				if got := time.Since(began) - entries*each; got != tt.wantDelay {
					t.Errorf("the file delayed the entries by %s, want %s", got, tt.wantDelay)
				}
				w.Run(Entry{9, 1}, batch, func() {
					time.Sleep(each)
					close(healed)
					synctest.Wait()
					if got := ReadHistory(dir, cluster).Suspect.Index; got != 9 {
						t.Errorf("once the file works again, it names entry %d, want 9", got)
					}
				})
			})
		})
	}
}

func BenchmarkRun(b *testing.B) {
	w := NewWatchdog(Config{})
	for b.Loop() {
		w.Run(Entry{1, 1}, batch, func() {})
	}
}
