//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
)

// Accidents that take a member's disk away, or give its data to a second process. A cluster of
// three survives one such loss at a time. So each begins when all nodes vote and have caught
// up, and is over when they do so again.

const (
	// settleTime is how long a fault waits for all nodes to vote and to have caught up.
	settleTime = 30 * time.Second
	// noticeTime is how long a node may go on without its directory, on a busy machine.
	noticeTime = 5 * time.Second
	// yieldTime is how long a copy may run beside its original on a busy machine. It has no
	// vote meanwhile, and starting alone may take seconds.
	yieldTime = 20 * time.Second
)

// settled waits until every node votes and has caught up.
func (e *Env) settled() error {
	if err := proc.Poll(settleTime, e.Fleet.Whole); err != nil {
		return err
	}
	return e.Fleet.AwaitCaughtUp(settleTime)
}

// victim waits until all is settled, and returns any node, and the others in some order.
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

// wipeMember lets a member come back without its disk, and with the command line of a founder.
// It must neither found a cluster nor serve. Then it is removed, and joins again under its
// name.
func wipeMember(e *Env, r *rand.Rand) (*Fault, error) {
	n, _, err := e.victim(r)
	if err != nil {
		return nil, err
	}
	n.Kill()
	if err := errors.Join(n.Wipe(), n.Start()); err != nil {
		return nil, err
	}
	n.Excuse()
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
	ctx, cancel := context.WithTimeout(context.Background(), settleTime)
	defer cancel()
	if err := e.remove(ctx, n, n.ID()); err != nil {
		return fmt.Errorf("RAFT.LEAVE %s: %w", n.ID(), err)
	}
	if err := n.Rejoin(e.Fleet.Others(n)); err != nil {
		return err
	}
	return e.settled()
}

// loseDirectory moves or deletes the data directory of a running node, which must notice and end. A
// directory that was moved is put back.
func loseDirectory(e *Env, r *rand.Rand) (*Fault, error) {
	n, _, err := e.victim(r)
	if err != nil {
		return nil, err
	}
	moved := r.IntN(2) == 0
	n.Excuse()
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
	late := proc.Poll(noticeTime, func() error {
		if n.Running() {
			return fmt.Errorf("%s still runs %s after its directory was %s", n.Name, noticeTime, note)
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

// cloneMember starts a member and a copy of it, and kills another node after one of the two
// has given way. Their two acknowledgements must not count as two votes.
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
	twin := n.Twin(copied)
	pair := []*fleet.Node{n, twin}
	r.Shuffle(len(pair), func(i, j int) { pair[i], pair[j] = pair[j], pair[i] })
	for _, p := range pair {
		if err := p.Start(); err != nil {
			return nil, err
		}
		p.Excuse()
	}
	both := proc.Poll(yieldTime, func() error {
		if n.Running() && twin.Running() {
			return fmt.Errorf("%s and a copy of it both run after %s", n.Name, yieldTime)
		}
		return nil
	})
	note := "the copy gave way"
	if !n.Running() { // from now on the copy's log is the member's
		note = "it gave way to its copy"
		if err := errors.Join(twin.Term(), n.PutBack(copied), n.Start()); err != nil {
			return nil, err
		}
	}
	if err := e.settled(); err != nil {
		twin.Kill()
		return nil, err
	}
	others[0].Kill()
	return &Fault{Nodes: names([]*fleet.Node{n, others[0]}), Note: note, heal: func() error {
		err := errors.Join(both, twin.End(), os.RemoveAll(copied), others[0].Start())
		return errors.Join(err, e.settled())
	}}, nil
}

// oldCopy replaces a member's directory by an older copy. In half of the cases it also kills
// the leader at that moment. A majority of the disks stays as it was.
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
	if err := errors.Join(n.PutBack(copied), n.Start()); err != nil {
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
