//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// These faults destroy a member's disk or give its data to a second process. A three-node cluster
// survives only one such loss at a time, so each fault starts and ends with all nodes voting and
// caught up.

const (
	// settleTimeout bounds the wait for all nodes to vote and catch up.
	settleTimeout = 30 * time.Second
	// exitTimeout is how long a node may keep running without its directory, on a busy machine.
	exitTimeout = 5 * time.Second
	// yieldTimeout is how long a clone may run alongside its original on a busy machine. It has no
	// vote meanwhile, and startup alone may take seconds.
	yieldTimeout = 20 * time.Second
)

// settled waits until every node votes and has caught up.
func (e *Env) settled() error {
	if err := proc.Poll(settleTimeout, e.Fleet.CheckVoters); err != nil {
		return err
	}
	return e.Fleet.AwaitCaughtUp(settleTimeout)
}

// victim waits for the cluster to settle and returns a random node and the others.
func (e *Env) victim(r *rand.Rand) (n *fleet.Node, others []*fleet.Node, err error) {
	if err := e.settled(); err != nil {
		return nil, nil, err
	}
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, nil, err
	}
	all := append([]*fleet.Node{leader}, others...)
	at := r.IntN(len(all))
	return all[at], append(all[:at:at], all[at+1:]...), nil
}

// wipeMember restarts a member with an empty disk and its bootstrap flags. It must neither
// bootstrap a cluster nor serve. It is then removed and rejoins under the same ID.
func wipeMember(e *Env, r *rand.Rand) (*Fault, error) {
	n, _, err := e.victim(r)
	if err != nil {
		return nil, err
	}
	n.Kill()
	if err := errors.Join(n.Wipe(), n.Start()); err != nil {
		return nil, err
	}
	n.ExpectExit()
	var served error
	stop := background(func(ctx context.Context) {
		for served == nil && pause(ctx, 20*time.Millisecond) {
			if n.Running() && n.Ready() == nil {
				served = fmt.Errorf("%s serves without its data", n.Name)
			}
		}
	})
	return &Fault{Nodes: []string{n.Name}, heal: func() error {
		stop()
		return errors.Join(served, e.readmit(n))
	}}, nil
}

// readmit removes a member that has lost its data, and makes it join again with its id.
func (e *Env) readmit(n *fleet.Node) error {
	n.Kill()
	ctx, cancel := context.WithTimeout(context.Background(), settleTimeout)
	defer cancel()
	if err := e.remove(ctx, n, n.ID()); err != nil {
		return fmt.Errorf("RAFT.LEAVE %s: %w", n.ID(), err)
	}
	if err := n.Rejoin(e.Fleet.Others(n)); err != nil {
		return err
	}
	return e.settled()
}

// loseDirectory moves or deletes the data directory of a running node, which must notice and exit.
// A moved directory is restored afterwards.
func loseDirectory(e *Env, r *rand.Rand) (*Fault, error) {
	n, _, err := e.victim(r)
	if err != nil {
		return nil, err
	}
	moved := r.IntN(2) == 0
	n.ExpectExit()
	dir, note := n.DataDir(), "deleted"
	if moved {
		note = "moved"
		err = os.Rename(dir, dir+".moved")
	} else {
		// The node may create a file in it meanwhile.
		for range 10 {
			if err = os.RemoveAll(dir); err == nil {
				break
			}
		}
	}
	if err != nil {
		return nil, err
	}
	late := proc.Poll(exitTimeout, func() error {
		if n.Running() {
			return fmt.Errorf("%s still runs %s after its directory was %s", n.Name, exitTimeout, note)
		}
		return nil
	})
	return &Fault{Nodes: []string{n.Name}, Note: note, heal: func() error {
		n.Kill()
		if !moved {
			return errors.Join(late, e.readmit(n))
		}
		err := errors.Join(os.RemoveAll(dir), os.Rename(dir+".moved", dir), n.Start())
		return errors.Join(late, err, e.settled())
	}}, nil
}

// cloneMember runs a member and a clone of it, and kills another node once one of the two has
// exited. Their acknowledgements must not count as two votes.
func cloneMember(e *Env, r *rand.Rand) (*Fault, error) {
	n, others, err := e.victim(r)
	if err != nil {
		return nil, err
	}
	if err := n.Term(); err != nil {
		return nil, err
	}
	copied, err := n.CopyData()
	if err != nil {
		return nil, errors.Join(err, n.Start())
	}
	clone := n.Clone(copied)
	pair := []*fleet.Node{n, clone}
	r.Shuffle(len(pair), func(i, j int) { pair[i], pair[j] = pair[j], pair[i] })
	for _, p := range pair {
		if err := p.Start(); err != nil {
			return nil, err
		}
		p.ExpectExit()
	}
	both := proc.Poll(yieldTimeout, func() error {
		if n.Running() && clone.Running() {
			return fmt.Errorf("%s and its clone are both still running after %s", n.Name, yieldTimeout)
		}
		return nil
	})
	note := "the clone exited"
	if !n.Running() { // the clone's log is now the member's log
		note = "the original exited"
		if err := errors.Join(clone.Term(), n.ReplaceData(copied), n.Start()); err != nil {
			return nil, err
		}
	}
	if err := e.settled(); err != nil {
		clone.Kill()
		return nil, err
	}
	others[0].Kill()
	return &Fault{Nodes: names([]*fleet.Node{n, others[0]}), Note: note, heal: func() error {
		err := errors.Join(both, clone.Stop(), os.RemoveAll(copied), others[0].Start())
		return errors.Join(err, e.settled())
	}}, nil
}

// oldCopy rolls a member's directory back to an older copy, and half of the time also kills the
// leader. A majority of the disks stays intact.
func oldCopy(e *Env, r *rand.Rand) (*Fault, error) {
	n, others, err := e.victim(r)
	if err != nil {
		return nil, err
	}
	if err := n.Term(); err != nil {
		return nil, err
	}
	copied, err := n.CopyData()
	if err := errors.Join(err, n.Start(), e.settled()); err != nil {
		return nil, err
	}
	time.Sleep(millis(r, 200, 2000)) // writes that the copy will not have
	if err := e.settled(); err != nil {
		return nil, err
	}
	n.Kill()
	if err := errors.Join(n.ReplaceData(copied), n.Start()); err != nil {
		return nil, err
	}
	hit := []*fleet.Node{n}
	if r.IntN(2) == 0 {
		others[0].Kill()
		hit = append(hit, others[0])
	}
	return &Fault{Nodes: names(hit), heal: func() error {
		return errors.Join(others[0].Start(), e.settled())
	}}, nil
}
