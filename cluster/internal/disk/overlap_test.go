package disk

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// heldLog is a log whose appends block until the test sends a result.
type heldLog struct {
	*raft.InmemStore
	results chan error
}

func (l *heldLog) StoresEarly() bool { return true }

func (l *heldLog) StoreLogs(es []*raft.Log) error { return l.StoreLogsEarly(es, func() {}) }

func (l *heldLog) StoreLogsEarly(es []*raft.Log, begun func()) error {
	begun()
	if err := <-l.results; err != nil {
		return err
	}
	return l.InmemStore.StoreLogs(es)
}

// heldDisk is a leader's Disk with a heldLog.
type heldDisk struct {
	*testDisk
	logs    raft.LogStore
	votes   raft.StableStore
	results chan error
}

func newHeldDisk(t *testing.T) *heldDisk {
	d := &heldDisk{testDisk: newTestDisk(t), results: make(chan error)}
	t.Cleanup(func() { close(d.ended) })
	d.leads = true
	d.SetRaftRunning(true)
	d.logs, d.votes = d.Guard(&heldLog{raft.NewInmemStore(), d.results}, raft.NewInmemStore())
	return d
}

// start runs fn in a goroutine. returned waits until all goroutines are blocked and reports whether
// fn has returned.
func start(t *testing.T, fn func() error) (returned func() bool) {
	done := make(chan struct{}, 1)
	go func() {
		if err := fn(); err != nil {
			t.Error(err)
		}
		done <- struct{}{}
	}()
	return func() bool {
		synctest.Wait()
		return len(done) > 0
	}
}

func TestOnlyALeadersCommandsReturnEarly(t *testing.T) {
	for _, tt := range []struct {
		name         string
		leads, early bool
		last         raft.LogType
	}{
		{"a leader's commands", true, true, raft.LogCommand},
		{"a follower's commands", false, false, raft.LogCommand},
		{"a configuration", true, false, raft.LogConfiguration},
		{"a no-op", true, false, raft.LogNoop},
		{"a barrier", true, false, raft.LogBarrier},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newHeldDisk(t)
				d.leads = tt.leads
				returned := start(t, func() error { return d.logs.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2, Type: tt.last}}) })
				if got := returned(); got != tt.early {
					t.Errorf("returned before the write has ended: got %v, want %v", got, tt.early)
				}
				d.results <- nil
				if !returned() {
					t.Error("it has not returned after the write")
				}
			})
		})
	}
}

func TestPendingEntriesCanBeReadButAreNotDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHeldDisk(t)
		must(t, d.logs.StoreLog(&raft.Log{Index: 1}))
		d.results <- nil
		must(t, d.logs.StoreLogs([]*raft.Log{{Index: 2}, {Index: 3}}))
		check := func(durable uint64) {
			t.Helper()
			for index := uint64(1); index <= 3; index++ {
				var e raft.Log
				if err := d.logs.GetLog(index, &e); err != nil || e.Index != index {
					t.Errorf("entry %d: got %d, %v", index, e.Index, err)
				}
				if got, want := d.DurableIndex(index), min(index, durable); got != want {
					t.Errorf("Durable(%d) = %d, want %d", index, got, want)
				}
				if got, want := start(t, func() error { d.AwaitDurable(index); return nil })(), index <= durable; got != want {
					t.Errorf("Await(%d) has returned: got %v, want %v", index, got, want)
				}
			}
			if last, err := d.logs.LastIndex(); last != 3 {
				t.Errorf("the last index: got %d, %v, want 3", last, err)
			}
		}
		check(1)
		if d.WritingSince() == 0 {
			t.Error("the write is not watched for hanging")
		}
		d.results <- nil
		synctest.Wait()
		check(3)
	})
}

func TestWritesWaitForThePendingAppend(t *testing.T) {
	for name, write := range map[string]func(*heldDisk) error{
		"a term": func(d *heldDisk) error { return d.votes.SetUint64([]byte("CurrentTerm"), 2) },
		"a vote": func(d *heldDisk) error { return d.votes.Set([]byte("LastVoteCand"), []byte("n2")) },
		"a cut":  func(d *heldDisk) error { return d.logs.DeleteRange(1, 1) },
		"an append": func(d *heldDisk) error {
			defer close(d.results) // let this append finish too
			return d.logs.StoreLog(&raft.Log{Index: 2})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := newHeldDisk(t)
				must(t, d.logs.StoreLog(&raft.Log{Index: 1}))
				returned := start(t, func() error { return write(d) })
				if returned() {
					t.Fatal("it has overtaken the append")
				}
				d.results <- nil
				if !returned() {
					t.Error("it has not returned after the append")
				}
			})
		})
	}
}

// Raft already considers the entry stored, so a late write error is fatal.
func TestLateFailureIsFatal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newHeldDisk(t)
		must(t, d.logs.StoreLog(&raft.Log{Index: 1}))
		d.results <- errors.New("a bad sector")
		if err := <-d.failed; !strings.Contains(err.Error(), "cannot write the Raft log: a bad sector") {
			t.Errorf("the process ends with: %v", err)
		}
		if d.AwaitDurable(1) || d.DurableIndex(1) != 0 {
			t.Error("the entry counts as durable")
		}
		if start(t, func() error { return d.votes.SetUint64([]byte("CurrentTerm"), 2) })() {
			t.Error("a term was written after the failure")
		}
	})
}
