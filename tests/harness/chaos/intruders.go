//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

// password is the default user's. It is only in the log, so a node with an empty disk does not require it.
const password = "chaos"

// lockOut sets the password, and creates and deletes the user of an intruder.
func (r *run) lockOut() error {
	home := r.groups[0]
	return errors.Join(
		home.Admin("ACL", "SETUSER", workload.DeletedUser, "on", ">"+password, "~*", "&*", "+@all"),
		home.Admin("CONFIG", "SET", "requirepass", password),
		r.eachGroup(func(g *fleet.Fleet) error { return g.Admin("RAFT.SNAPSHOT") }), // a restart finds the user there
		home.Admin("ACL", "DELUSER", workload.DeletedUser),
		r.eachGroup(func(g *fleet.Fleet) error { return g.AwaitCaughtUp(r.settle) }),
	)
}

// startIntruders runs a client without a password and a client of a deleted user next to each node, until stop is
// called. None of their commands may succeed.
func (r *run) startIntruders() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, p := range r.places {
		for _, user := range []string{"", workload.DeletedUser} {
			running.Go(func() {
				refused, err := workload.Intrude(ctx, p, user)
				if r.refusedIntrusions.Add(refused); err != nil {
					r.violate("%s: %v", p.Names[p.Own], err)
				}
			})
		}
	}
	return func() {
		cancel()
		if running.Wait(); r.refusedIntrusions.Load() == 0 {
			r.violate("the intruders got no replies")
		}
	}
}

func (r *run) intruderSummary() string {
	if r.refusedIntrusions.Load() == 0 {
		return ""
	}
	return fmt.Sprintf("intruders: %d commands without a password or by a deleted user were refused\n", r.refusedIntrusions.Load())
}
