package auditlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

// memory is an Output that can fail or block.
type memory struct {
	mu      sync.Mutex
	data    []byte
	err     error
	stalled chan struct{}
}

func (m *memory) Append(lines []byte) error {
	if m.stalled != nil {
		<-m.stalled
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err == nil {
		m.data = append(m.data, lines...)
	}
	return m.err
}

func (m *memory) Tail(int64) []byte { return m.data }

func (m *memory) fail(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = err
}

// summary returns the given members of each record.
func (m *memory) summary(t *testing.T, names ...string) (all []string) {
	t.Helper()
	for line := range bytes.Lines(m.data) {
		var r map[string]any
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		var words []string
		for _, name := range names {
			if value, ok := r[name]; ok {
				words = append(words, fmt.Sprint(value))
			}
		}
		all = append(all, strings.Join(words, " "))
	}
	return all
}

func open(out Output, dir string) *Log {
	l := Open(Options{Node: "n1", Output: out, PositionFile: filepath.Join(dir, "audit.json"), Applied: func() uint64 { return 0 }, Logger: slog.New(slog.DiscardHandler)})
	l.Begin("c1", nil)
	return l
}

func flushes(l *Log, index uint64, n int) {
	l.Applied(index, 1, slices.Repeat([]fsm.Action{{Kind: fsm.FlushAction, Name: "FLUSHALL"}}, n))
}

func want(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %.1000q, want %q", got, want)
	}
}

func TestReplayRepeatsNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		between func(out *memory, position string)
		want    []string
	}{
		"restart":  {func(*memory, string) {}, []string{"5 1", "5 2", "7 1"}},
		"rotation": {func(out *memory, _ string) { out.data = nil }, []string{"7 1"}},
		"crash within an entry": {func(out *memory, position string) {
			out.data = out.data[:bytes.IndexByte(out.data, '\n')+1]
			os.Remove(position)
		}, []string{"5 1", "5 2", "7 1"}},
	} {
		t.Run(name, func(t *testing.T) {
			out, dir := new(memory), t.TempDir()
			l := open(out, dir)
			flushes(l, 5, 2)
			l.Close(t.Context())
			tt.between(out, filepath.Join(dir, "audit.json"))
			l = open(out, dir)
			flushes(l, 5, 2)
			flushes(l, 7, 1)
			l.Close(t.Context())
			want(t, out.summary(t, "index", "seq"), tt.want...)
		})
	}
}

func TestOnlyUncoveredSnapshotsLeaveAGap(t *testing.T) {
	out, dir := new(memory), t.TempDir()
	l := open(out, dir)
	flushes(l, 5, 1)
	l.Sync(t.Context(), 9)
	l.stop()
	for range 2 {
		l = open(out, dir)
		l.Restored(0, 9)
		l.Restored(12, 20)
		l.Close(t.Context())
	}
	want(t, out.summary(t, "event", "from", "to"), "flush", "gap 13 20")
}

func TestRecoveryIsRecordedOnce(t *testing.T) {
	out, dir := new(memory), t.TempDir()
	l := open(out, dir)
	l.Sync(t.Context(), 4)
	l.Close(t.Context())
	for range 2 {
		l = open(out, dir)
		l.Begin("c2", &api.Provenance{Operation: "recover", User: "root", Former: "c1", Index: 9})
		l.Restored(0, 9)
		l.Close(t.Context())
	}
	want(t, out.summary(t, "event", "from", "to", "os_user"), "gap 5 9", "recover root")
}

func TestFloodDoesNotDisplaceChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &memory{stalled: make(chan struct{})}
		l := open(out, t.TempDir())
		for range 5000 {
			l.FailedLogin("auth", "", "a:1", "unknown-user")
		}
		l.Denied(Denial{User: "ann", Address: "a:1", Reason: "key", Object: "k", Context: "toplevel"})
		flushes(l, 5, 1)
		l.Sync(t.Context(), 5)    // must give up
		time.Sleep(batchInterval) // the write may have started that much later
		if s := l.Status(); !strings.Contains(s.Problem, "blocked") || s.Dropped["failed_logins"] != 4000 {
			t.Errorf("got %+v, want a blocked write and 4000 drops", s)
		}
		close(out.stalled)
		time.Sleep(2 * dropInterval)
		synctest.Wait()
		got := slices.DeleteFunc(out.summary(t, "event", "failed_logins"), func(s string) bool { return s == "login" })
		dropped := 0
		got = slices.DeleteFunc(got, func(s string) bool {
			var n int
			_, err := fmt.Sscanf(s, "dropped %d", &n)
			dropped += n
			return err == nil
		})
		if want(t, got, "denied", "flush"); dropped != 4000 {
			t.Errorf("the log reports %d drops, want 4000", dropped)
		}
		l.Close(t.Context())
	})
}

func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &memory{err: errors.New("no space")}
		l := open(out, t.TempDir())
		flushes(l, 1, 1)
		time.Sleep(2 * batchInterval) // the writer may be between batches
		synctest.Wait()
		l.mu.Lock()
		l.queued[changes] += limits[changes].queued // as if the disk had been full for long
		l.mu.Unlock()
		flushes(l, 2, 2)
		flushes(l, 4, 1)
		if s := l.Status(); s.Problem != "no space" || s.Dropped["changes"] != 3 {
			t.Errorf("got %+v, want the error and 3 drops", s)
		}
		l.mu.Lock()
		l.queued[changes] -= limits[changes].queued
		l.mu.Unlock()
		flushes(l, 6, 1)
		out.fail(nil)
		time.Sleep(2 * retryInterval)
		l.Close(t.Context())
		want(t, out.summary(t, "event", "index", "from", "to", "changes"), "flush 1", "gap 4 2 4", "flush 6", "dropped 0 3")
	})
}

func TestTextStaysText(t *testing.T) {
	out := new(memory)
	l := open(out, t.TempDir())
	l.Denied(Denial{User: "ann", Address: "a:1", Reason: "key", Object: "ü\"\n\x1b\xff\u202e\\", Context: "toplevel"})
	l.Denied(Denial{User: "ann", Address: "a:1", Reason: "key", Object: strings.Repeat("k", 1<<20), Context: "toplevel"})
	l.Close(t.Context())
	want(t, out.summary(t, "object"), `ü"\n\x1b\xff\u202e\\`, strings.Repeat("k", maxText)+"...")
}

func TestSecretsAreLeftOut(t *testing.T) {
	out := new(memory)
	l := open(out, t.TempDir())
	change := system.UsersSet(0, system.UserChange{Name: "ann", Rules: "as-given\non\n#hush\n~*"}, system.UserChange{Name: ">hush", Rules: "off"})
	after, err := (*system.State)(nil).Apply(change.Args)
	if err != nil {
		t.Fatal(err)
	}
	l.Applied(1, 1, []fsm.Action{{Kind: fsm.SystemAction, Args: change.Args, After: after}, {Kind: fsm.FunctionAction, Name: "LOAD", Err: errors.New("near hush")}})
	l.NodeSetting("ann", "a:1", "primaryauth", "hush")
	l.Request("ann", "a:1", "acl|setuser", errors.New("bad rule hush"))
	l.Close(t.Context())
	want(t, out.summary(t, "event", "outcome", "name", "rules", "passwords_changed"),
		"user ok (redacted) off false", "user ok ann on ~* true", "function failed", "setting ok primaryauth", "request failed")
	if bytes.Contains(out.data, []byte("hush")) {
		t.Errorf("got a secret in %s", out.data)
	}
}
