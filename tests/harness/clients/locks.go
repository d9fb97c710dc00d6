//go:build linux

package clients

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	lockFailovers = 50
	// lockWatch bounds how long a fault lasts after the failover, if the clients do not resume.
	lockWatch = 10 * time.Second
	// lockTimeout bounds the wait for progress without a fault. New JVMs are slow on a busy machine.
	lockTimeout = 5 * time.Minute
)

// lockFaults is the cycle of faults. The leader is killed, cut off and transferred equally often.
var lockFaults = []Fault{Kill, Partition, Transfer, Kill, Split, Transfer}

// contenders is the program of a LockTrial.
var contenders = &Client{Name: "redisson-locks", class: "clients.Locks", framework: true}

// LockTrial fails the leader of one system repeatedly, while Redisson clients compete for locks and
// exchange tasks.
type LockTrial struct {
	System    *System
	Modes     []Mode // each has its own process and its own keys
	Failovers int
}

// lockRun is a run of a LockTrial.
type lockRun struct {
	*deployment
	programs []lockProgram
}

// lockProgram is a running program and what it has reported.
type lockProgram struct {
	*driver
	ledger *ledger
}

// Run does the trial in a private network. network.Isolate must have started the process.
func (t LockTrial) Run(p Paths) (table LockTable, err error) {
	err = t.System.with(p, func(s *deployment) error {
		r := &lockRun{deployment: s}
		err := r.run(t)
		for _, program := range r.programs {
			table = append(table, program.ledger.rows(t.System, program.Mode)...)
		}
		return err
	})
	if err != nil {
		return table, fmt.Errorf("locks on %s: %w", t.System.Name, err)
	}
	return table, nil
}

func (r *lockRun) run(t LockTrial) (err error) {
	var pairs []Pair
	for _, mode := range t.Modes {
		pairs = append(pairs, Pair{contenders, mode})
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	for _, d := range r.startDrivers(pairs) {
		defer d.stop()
		if d.broken != nil {
			err = errors.Join(err, d.broken)
			continue
		}
		program := lockProgram{d, newLedger()}
		r.programs = append(r.programs, program)
		reading.Go(program.read)
	}
	if err != nil {
		return err
	}
	r.send("start")
	for i := range t.Failovers {
		fault := lockFaults[i%len(lockFaults)]
		if err := r.failOver(fault); err != nil {
			return fmt.Errorf("failover %d (%s): %w", i+1, fault, err)
		}
	}
	if err := r.prepare(); err != nil {
		return err
	}
	r.drain()
	return nil
}

// prepare waits until the servers and all locks are in working order, and finds the leader.
func (r *lockRun) prepare() (err error) {
	if err := proc.Poll(proc.Timeout, r.settled); err != nil {
		return err
	}
	r.send("round")
	if err := r.awaitLocks(r.programs, lockTimeout); err != nil {
		return err
	}
	return proc.Poll(proc.Timeout, func() (err error) {
		r.host, _, err = r.leader()
		return err
	})
}

// failOver injects a fault, and heals it once the clients use the new leader.
func (r *lockRun) failOver(fault Fault) error {
	if err := r.prepare(); err != nil {
		return err
	}
	r.note(fmt.Sprintf("%s of host %d", fault, r.host))
	if err := r.inject(fault); err != nil {
		return err
	}
	if err := proc.Poll(proc.Timeout, r.failedOver); err != nil {
		return err
	}
	// A plain client has one address, and cannot resume while that node is down.
	mobile := slices.DeleteFunc(slices.Clone(r.programs), func(p lockProgram) bool { return p.Mode == Single })
	// A timeout is no failure here: the next prepare requires progress once the fault is healed.
	_ = r.awaitLocks(mobile, lockWatch)
	r.note("heal")
	if fault == Kill {
		return r.restart(r.host)
	}
	return r.net.RestoreAll()
}

// awaitLocks waits until each program has held each kind of lock several more times.
func (r *lockRun) awaitLocks(programs []lockProgram, limit time.Duration) error {
	const more = 5
	before := make([]map[string]int, len(programs))
	for i, p := range programs {
		before[i] = p.ledger.holdCounts()
	}
	return proc.Poll(limit, func() error {
		for i, p := range programs {
			now := p.ledger.holdCounts()
			for _, kind := range lockKinds {
				if now[kind] < before[i][kind]+more {
					return fmt.Errorf("in %s mode, no client gets an %s; see %s", p.Mode, kind, p.log)
				}
			}
		}
		return nil
	})
}

// drain stops the producers, and waits for as long as the consumers reduce the backlog.
func (r *lockRun) drain() {
	r.send("drain")
	backlog := func() (n int) {
		for _, p := range r.programs {
			n += p.ledger.outstanding()
		}
		return n
	}
	for before := backlog(); before > 0; before = backlog() {
		err := proc.Poll(proc.Timeout, func() error {
			if backlog() == before {
				return errors.New("no progress")
			}
			return nil
		})
		if err != nil {
			return // the table shows the tasks that are missing
		}
	}
}

func (r *lockRun) send(command string) {
	for _, p := range r.programs {
		fmt.Fprintln(p.in, command) // awaitLocks detects an exited program
	}
}

// note adds a step of the trial to each program's transcript.
func (r *lockRun) note(text string) {
	for _, p := range r.programs {
		p.ledger.record("# " + time.Now().Format(time.StampMilli) + " " + text)
	}
}

// read records the program's output until it exits, and then saves the transcript next to its log.
func (p lockProgram) read() {
	for p.out.Scan() {
		p.ledger.record(p.out.Text())
	}
	// The transcript only helps to explain a failure.
	_ = os.WriteFile(strings.TrimSuffix(p.log, ".log")+".txt", p.ledger.transcript(), 0o600)
}
