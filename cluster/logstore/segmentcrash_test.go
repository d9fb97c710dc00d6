package logstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/tests/support/tier"
)

const memLog = "dir/log"

// memKeys is the keyring of memSegments. See useKeys.
var memKeys *keyring.Keyring

func memSegments(d *memDisk) segmentOptions {
	return segmentOptions{disk: d, keys: memKeys, size: 16 << 10, inline: true, step: 6 << 10}
}

// workload runs random operations on a log and tracks what was acknowledged.
type workload struct {
	rnd  *rand.Rand
	s    *Segments
	done model // the acknowledged state
	next model // done plus the operation in flight
}

// run performs ops random operations, stopping at the first error.
func (l *workload) run(ops int) error {
	for range ops {
		if err := l.op(); err != nil {
			return err
		}
		l.done = l.next
	}
	return nil
}

func (l *workload) op() error {
	m := &l.next
	switch k := l.rnd.IntN(24); {
	case k < 14:
		from := m.last() + 1
		if l.rnd.IntN(20) == 0 {
			from += 3 // a gap, as after InstallSnapshot
		}
		size := 300
		if l.rnd.IntN(8) == 0 {
			size = 5000
		}
		logs := randomLogs(l.rnd, from, 1+l.rnd.IntN(4), size)
		m.store(logs)
		return l.s.StoreLogs(logs)
	case k < 17:
		min := m.last() - min(m.last(), l.rnd.Uint64N(8))
		last := m.last()
		m.remove(min, last)
		return l.s.DeleteRange(min, last)
	case k < 19 && len(m.logs) > 0:
		max := m.first + l.rnd.Uint64N(uint64(len(m.logs)))
		m.remove(1, max)
		return l.s.DeleteRange(1, max)
	case k < 21: // the preallocator's background work
		return l.s.spare.prepare()
	}
	return l.s.marker.sync()
}

// diskWithLog returns a disk that holds an empty log.
func diskWithLog(t *testing.T) *memDisk {
	t.Helper()
	d := newMemDisk()
	s, err := createSegments(memLog, uuid, memSegments(d))
	check(t, err)
	check(t, s.Close())
	return d
}

// runWorkload runs a workload that loses power at step cut, or never if cut is 0.
func runWorkload(t *testing.T, d *memDisk, seed uint64, ops, cut int) *workload {
	t.Helper()
	l := &workload{rnd: rand.New(rand.NewPCG(seed, 1))}
	d.steps = 0
	d.before = func(step int, _ string) error {
		if cut > 0 && step >= cut {
			return errPower
		}
		return nil
	}
	var err error
	if l.s, err = openSegments(memLog, uuid, memSegments(d)); err == nil {
		err = l.run(ops)
	}
	if err != nil && (cut == 0 || !errors.Is(err, errPower)) {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return l
}

// checkRecovery opens the log after a crash. It must contain everything acknowledged, contain all
// or none of the operation in flight, and accept new entries.
func (l *workload) checkRecovery(t *testing.T, d *memDisk, what string) {
	t.Helper()
	s, err := openSegments(memLog, uuid, memSegments(d))
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	m := l.done
	if err := m.differs(s); err != nil {
		if m = l.next; m.differs(s) != nil {
			t.Fatalf("%s: %v\nwhat was in flight: %v", what, err, m.differs(s))
		}
	}
	// Everything readable after recovery must be durable, because power may fail again immediately.
	again, err := openSegments(memLog, uuid, memSegments(d.syncedOnly()))
	if err == nil {
		err = m.differs(again)
	}
	if err != nil {
		t.Fatalf("%s: what it held after the start was not durable: %v", what, err)
	}
	logs := randomLogs(l.rnd, m.last()+1, 2, 200)
	if err := s.StoreLogs(logs); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	m.store(logs)
	for how, left := range map[string]*memDisk{"killed": d.killed(), "power": d.syncedOnly()} {
		s, err := openSegments(memLog, uuid, memSegments(left))
		if err == nil {
			err = m.differs(s)
		}
		if err != nil {
			t.Fatalf("%s, and one append later, %s: %v", what, how, err)
		}
	}
}

// stride is the distance between fault injection points. Only the nightly tier tries them all.
var stride = tier.Size(7, 1)

// Crash or lose power at every write, sync and directory change, with every combination of
// surviving sectors.
func TestSegmentsCrashAtEveryStep(t *testing.T) {
	const ops = 60
	states, all := 0, 0
	for seed := range uint64(seeds) {
		d := diskWithLog(t)
		runWorkload(t, d, seed, ops, 0)
		steps := d.steps
		for cut := 1; cut <= steps; cut += stride {
			d := diskWithLog(t)
			l := runWorkload(t, d, seed, ops, cut)
			what := fmt.Sprintf("seed %d, step %d of %d", seed, cut, steps)
			l.checkRecovery(t, d.killed(), what+", killed")
			l.checkRecovery(t, d.syncedOnly(), what+", nothing unsynced survived")
			states += 2
			if n := d.dirty(); n >= 0 && n <= 5 {
				for mask := range 1 << n {
					i := -1
					l.checkRecovery(t, d.after(func(int) int { i++; return mask >> i & 1 }), fmt.Sprintf("%s, sectors %b", what, mask))
					states++
				}
				continue
			}
			for k := range 12 {
				l.checkRecovery(t, d.randomLoss(rand.New(rand.NewPCG(seed, uint64(cut*100+k)))), fmt.Sprintf("%s, lottery %d", what, k))
				states++
			}
		}
		all += steps
	}
	t.Logf("%d states of the disk at %d steps", states, all)
}

// Lose power a second time, at every step of recovery.
func TestSegmentsCrashInRecovery(t *testing.T) {
	const ops = 40
	states := 0
	for seed := range uint64(seeds) {
		d := diskWithLog(t)
		runWorkload(t, d, seed, ops, 0)
		steps := d.steps
		for cut := 5; cut <= steps; cut += 3 * stride {
			d := diskWithLog(t)
			l := runWorkload(t, d, seed, ops, cut)
			rnd := rand.New(rand.NewPCG(seed, uint64(cut)))
			base := d.randomLoss(rnd)
			for second := 1; ; second++ {
				d := base.killed()
				d.before = func(step int, _ string) error {
					if step >= second {
						return errPower
					}
					return nil
				}
				_, err := openSegments(memLog, uuid, memSegments(d))
				if err == nil {
					break // recovery has finished
				}
				if !errors.Is(err, errPower) {
					t.Fatal(err)
				}
				what := fmt.Sprintf("seed %d, step %d, then step %d of the recovery", seed, cut, second)
				l.checkRecovery(t, d.killed(), what)
				l.checkRecovery(t, d.syncedOnly(), what)
				l.checkRecovery(t, d.randomLoss(rnd), what)
				states += 3
			}
		}
	}
	t.Logf("%d states of the disk", states)
}

// Lose power at every step of creation. The log must be missing or empty afterwards, and creation
// must succeed again.
func TestSegmentsCrashInCreation(t *testing.T) {
	for cut := 1; ; cut++ {
		d := newMemDisk()
		d.before = func(step int, _ string) error {
			if step >= cut {
				return errPower
			}
			return nil
		}
		_, err := createSegments(memLog, uuid, memSegments(d))
		if err == nil {
			break
		}
		for k := range 20 {
			left := d.randomLoss(rand.New(rand.NewPCG(uint64(cut), uint64(k))))
			s, err := openSegments(memLog, uuid, memSegments(left))
			if err != nil && !errors.Is(err, ErrMissing) {
				t.Errorf("step %d: %v", cut, err)
			}
			if err == nil {
				if err := (&model{}).differs(s); err != nil {
					t.Errorf("step %d: %v", cut, err)
				}
			}
			s, err = createSegments(memLog, uuid, memSegments(left))
			if err != nil {
				t.Errorf("step %d, recreated: %v", cut, err)
				continue
			}
			check(t, s.StoreLogs(testEntries(1, 3)))
		}
	}
}

// After a failed write or sync the log rejects all writes, and a restart recovers everything
// acknowledged.
func TestSegmentsFailAtEveryStep(t *testing.T) {
	const ops = 40
	broken := errors.New("input/output error")
	for seed := range uint64(min(seeds, 3)) {
		d := diskWithLog(t)
		runWorkload(t, d, seed, ops, 0)
		steps := d.steps
		for cut := 8; cut <= steps; cut += stride {
			d := diskWithLog(t)
			l := &workload{rnd: rand.New(rand.NewPCG(seed, 1))}
			var err error
			l.s, err = openSegments(memLog, uuid, memSegments(d))
			check(t, err)
			d.steps = 0
			d.before = func(step int, _ string) error {
				if step == cut { // fail only once; a later success must not be trusted
					return broken
				}
				return nil
			}
			if err := l.run(ops); err == nil {
				break
			}
			if l.s.failed != nil {
				next := l.done.last() + 1
				if err := l.s.StoreLogs(testEntries(next, next)); !errors.Is(err, ErrWriteFailed) {
					t.Errorf("seed %d, step %d: StoreLogs after a failure: %v, want ErrWriteFailed", seed, cut, err)
				}
				if err := l.s.DeleteRange(1, next); !errors.Is(err, ErrWriteFailed) {
					t.Errorf("seed %d, step %d: DeleteRange after a failure: %v, want ErrWriteFailed", seed, cut, err)
				}
			}
			if err := l.done.differs(l.s); err != nil && l.next.differs(l.s) != nil {
				t.Errorf("seed %d, step %d: after a failure: %v", seed, cut, err)
			}
			what := fmt.Sprintf("seed %d, failure at step %d", seed, cut)
			l.checkRecovery(t, d.killed(), what)
			l.checkRecovery(t, d.randomLoss(rand.New(rand.NewPCG(seed, uint64(cut)))), what)
		}
	}
}

// The disk is temporarily full, starting at each step in turn. Rejected operations must have no
// effect and must succeed later.
func TestSegmentsFullAtEveryStep(t *testing.T) {
	const ops = 40
	refused := 0
	for seed := range uint64(min(seeds, 3)) {
		for cut := 1; cut < 150; cut += stride {
			d := diskWithLog(t)
			l := &workload{rnd: rand.New(rand.NewPCG(seed, 1))}
			var err error
			l.s, err = openSegments(memLog, uuid, memSegments(d))
			check(t, err)
			full := false
			d.steps = 0
			d.before = func(step int, what string) error {
				full = full || step == cut
				verb, path, _ := strings.Cut(what, " ")
				takesRoom := verb == "create" || verb == "reserve" || verb == "write" && strings.HasSuffix(path, tmpSuffix)
				if full && takesRoom && l.rnd.IntN(2) == 0 {
					return errFull
				}
				return nil
			}
			for range ops {
				err := l.op()
				if errors.Is(err, ErrNoSpace) {
					l.next = l.done
					refused++
					if err := l.done.differs(l.s); err != nil {
						t.Fatalf("seed %d, full at step %d: %v", seed, cut, err)
					}
					full = l.rnd.IntN(3) > 0
					continue
				}
				if err != nil {
					t.Fatalf("seed %d, full at step %d: %v", seed, cut, err)
				}
				l.done = l.next
			}
			l.checkRecovery(t, d.killed(), fmt.Sprintf("seed %d, full at step %d", seed, cut))
		}
	}
	if refused == 0 {
		t.Error("the disk was never full")
	}
}

// Power loss while deleting several segments may leave any subset of them.
func TestSegmentsCrashInRemoval(t *testing.T) {
	for k := range tier.Size[uint64](15, 60) {
		d := diskWithLog(t)
		s, err := openSegments(memLog, uuid, memSegments(d))
		check(t, err)
		l := &workload{rnd: rand.New(rand.NewPCG(k, 3)), s: s}
		for range 60 {
			logs := randomLogs(l.rnd, l.done.last()+1, 4, 900)
			check(t, s.StoreLogs(logs))
			l.done.store(logs)
		}
		if len(s.segs) < 5 {
			t.Fatalf("only %d segments", len(s.segs))
		}
		l.next = l.done
		l.next.remove(1, 200)
		d.before = func(_ int, what string) error {
			if what == "sync the directory" {
				return errPower
			}
			return nil
		}
		if err := s.DeleteRange(1, 200); !errors.Is(err, errPower) {
			t.Fatal(err)
		}
		l.done = l.next
		left := d.randomLoss(l.rnd)
		l.checkRecovery(t, left, fmt.Sprint("lottery ", k))
		s, err = openSegments(memLog, uuid, memSegments(left))
		check(t, err)
		if names, _ := left.list(memLog); len(names) != len(s.segs)+len(s.spare.ready)+1 {
			t.Errorf("run %d: %d segments and these files: %v", k, len(s.segs), names)
		}
	}
}

// A truncated tail must not reappear, whichever sectors survive.
func TestTruncatedTailNeverReappears(t *testing.T) {
	for keep := uint64(1); keep < 12; keep++ {
		d := diskWithLog(t)
		s, err := openSegments(memLog, uuid, memSegments(d))
		check(t, err)
		m := &model{}
		for i := uint64(1); i <= 12; i += 3 {
			check(t, s.StoreLogs(testEntries(i, i+2)))
			m.store(testEntries(i, i+2))
		}
		check(t, s.DeleteRange(keep+1, 12))
		m.remove(keep+1, 12)
		other := []*raft.Log{{Index: keep + 1, Term: 77, Data: []byte("another leader's")}}
		for _, after := range []bool{false, true} {
			if after {
				check(t, s.StoreLogs(other))
				m.store(other)
			}
			for k := range 40 {
				left := d.randomLoss(rand.New(rand.NewPCG(keep, uint64(k))))
				s, err := openSegments(memLog, uuid, memSegments(left))
				check(t, err)
				if err := m.differs(s); err != nil {
					t.Fatalf("cut behind %d: %v", keep, err)
				}
			}
		}
	}
}
