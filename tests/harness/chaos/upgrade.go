//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// upgrade replaces the binary of one node in each group at a time, with faults in between for about the given
// duration. It then finalizes the upgrade and turns on encryption.
func (c *combined) upgrade(ctx context.Context, duration time.Duration) error {
	schedule, err := nemesis.NewSchedule(^c.opts.Seed, nemesis.ReleaseNames(), c.opts.Short)
	if err != nil {
		return err
	}
	for i := range c.opts.Nodes {
		if err := c.inject(ctx, schedule.Next, duration/time.Duration(c.opts.Nodes)); err != nil {
			return err
		}
		c.setNow(fmt.Sprint("upgrading node ", i+1, " of each group"))
		err := c.eachGroup(func(g *fleet.Fleet) error {
			g.Nodes[i].Reconfigure(func(o *fleet.Options) { o.Release = "" })
			return c.restart(g, g.Nodes[i])
		})
		if err != nil {
			return err
		}
	}
	c.setNow("finalizing")
	if err := c.groups[0].Admin("RAFT.UPGRADE"); err != nil {
		return err
	}
	c.logf("finalized the upgrade")
	c.reconfigure(func(o *fleet.Options) { o.Release = "" }) // for the learners
	if !c.Encryption {
		return nil
	}
	keys, err := proc.NewKeyRotation(c.opts.Binary, c.opts.Dir)
	if err != nil {
		return err
	}
	c.setNow("turning on encryption")
	c.reconfigure(func(o *fleet.Options) { o.Keys = keys })
	return c.restartAll()
}

// reconfigure changes the options for the next start of all nodes.
func (r *run) reconfigure(change func(*fleet.Options)) {
	for _, n := range r.fleet.Nodes {
		n.Reconfigure(change)
	}
}

// restartAll restarts the members of each group one at a time.
func (r *run) restartAll() error { return r.eachGroup(r.restartGroup) }

func (r *run) restartGroup(g *fleet.Fleet) error {
	for _, n := range g.Members() {
		if err := r.restart(g, n); err != nil {
			return err
		}
	}
	return nil
}

// restart stops a member gracefully, starts it, and waits until the group can spare another.
func (r *run) restart(g *fleet.Fleet, n *fleet.Node) error {
	r.logf("restarting %s", n.Name)
	if err := errors.Join(n.Term(), n.Start()); err != nil {
		return err
	}
	if err := proc.Poll(r.settle, func() error { return errors.Join(n.Ready(), g.CheckVoters()) }); err != nil {
		return fmt.Errorf("after a restart of %s: %w", n.Name, err)
	}
	return nil
}
