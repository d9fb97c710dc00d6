package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cmd/internal/admin"
	"github.com/raftkv/raftkv/cmd/internal/terminal"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// requestTimeout exceeds the 30 s for which RAFT.JOIN waits for a learner to catch up.
const requestTimeout = time.Minute

// A change is a membership change in progress.
type change struct {
	session *admin.Session
	log     terminal.Log
	report  *admin.Report // the latest
}

// newNode describes a node to add.
type newNode struct {
	id, raft string
	learner  bool
}

// waitingFor is the result of a step that has to be repeated. It completes "waiting for".
type waitingFor string

func (w waitingFor) Error() string { return "waiting for " + string(w) }

// errRepeat is the result of a step whose request succeeded, but is not visible in the report yet.
var errRepeat = errors.New("repeat")

// replace keeps as much fault tolerance as possible. With three voters, adding first keeps it at one
// failure. If the old node is dead, adding first would instead raise the quorum to three, and depend
// on the new node.
func (c *change) replace(ctx context.Context, id string, next newNode) error {
	old := c.report.Member(id)
	switch taken := c.report.Member(next.id); {
	case old.Up && (next.id == id || next.raft == old.Raft):
		return fmt.Errorf("%s is running: name a replacement with another ID and address, so that it can be added first, or stop %[1]s", id)
	case next.id == id && c.report.Version < feature.ReusedNodeIDs:
		return fmt.Errorf("cluster version %d cannot reuse an ID: run raftkv members replace %s NEW-ID %s", c.report.Version, id, next.raft)
	case next.id != id && taken != nil && taken.Raft != next.raft:
		return fmt.Errorf("%s is already a member, at %s", taken.ID, taken.Raft)
	}
	for _, m := range c.report.Members {
		if m.Raft == next.raft && m.ID != id && m.ID != next.id {
			return fmt.Errorf("address %s is in use by member %s", m.Raft, m.ID)
		}
	}
	if old.Up {
		c.log.Printf("%s is running, so %s is added first.", id, next.id)
		if err := c.add(ctx, next); err != nil {
			return fmt.Errorf("%w; %s is still a member", err, id)
		}
		if err := c.remove(ctx, id, false); err != nil {
			return fmt.Errorf("%w; to finish, run raftkv members remove %s", err, id)
		}
		return nil
	}
	c.log.Printf("%s is down, so it is removed first.", id)
	if err := c.remove(ctx, id, false); err != nil {
		return err
	}
	if err := c.add(ctx, next); err != nil {
		finish := fmt.Sprintf("raftkv members add %s %s", next.id, next.raft)
		if next.learner {
			finish += " --learner"
		}
		return fmt.Errorf("%w; to finish, run %s", err, finish)
	}
	return nil
}

func (c *change) add(ctx context.Context, n newNode) error {
	if m := c.report.Member(c.report.Reporter); m != nil && diagnosis.IsClosedPort(m.Raft) {
		return fmt.Errorf("%s has no Raft port, so no node can join it: first restart it with --raft-addr HOST:PORT, or RAFTKV_RAFT_ADDR in a container", m.ID)
	}
	request, role := []string{"RAFT.JOIN", n.id, n.raft}, "voter"
	if n.learner {
		request, role = append(request, "LEARNER"), "learner"
	}
	start := waitingFor(fmt.Sprintf("%s to start with an empty data directory, --node-id %[1]s, the Raft address %s and --join %s", n.id, n.raft, c.joinList(n.id)))
	c.log.Printf("Adding %s as a %s. It receives a copy of the data first.", n.id, role)
	accepted := false
	err := c.repeat(ctx, func() error {
		m := c.report.Member(n.id)
		switch {
		case m != nil && !accepted && m.Raft != n.raft:
			return fmt.Errorf("%s is already a member, at %s", m.ID, m.Raft)
		case m != nil && m.Voter && n.learner:
			return fmt.Errorf("%s is already a voter", m.ID)
		case m != nil && m.Up && (m.Voter || n.learner && accepted):
			return nil
		case m != nil && m.Voter && !accepted:
			return fmt.Errorf("%s is already a member, but down: start it, or if its disk is lost, run raftkv members replace %[1]s", m.ID)
		case m != nil && accepted && !m.Up:
			return waitingFor(n.id + " to respond again")
		case m != nil && accepted:
			return waitingFor(n.id + " to catch up and get its vote; raftkv status shows its lag")
		}
		err := c.send(ctx, request...)
		switch text := err.Error(); {
		case errors.Is(err, errRepeat), strings.Contains(text, "is a learner now"):
			accepted = true
			return errRepeat
		case strings.Contains(text, "cannot reach node") && strings.HasSuffix(text, "connection refused"):
			return start
		case strings.Contains(text, "cannot reach node"), strings.Contains(text, "fresh --data-dir") && strings.Contains(text, "has left"):
			return start + waitingFor(" ("+text+")")
		}
		return err
	})
	if err == nil {
		c.log.Printf("%s is a %s.", n.id, role)
	} else if ctx.Err() != nil {
		return c.describeUnfinishedJoin(ctx, n, err)
	}
	return err
}

// describeUnfinishedJoin adds to err what remains of a join that timed out or was interrupted.
func (c *change) describeUnfinishedJoin(ctx context.Context, n newNode, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), admin.QueryTimeout)
	defer cancel()
	c.session.Close()
	switch r, failure := c.session.Report(ctx); {
	case failure != nil:
		return fmt.Errorf("%w; %s may have been added: see raftkv members", err, n.id)
	case r.Member(n.id) != nil:
		return fmt.Errorf("%w; %s is a member already: repeat the command to finish, or run raftkv members remove %[2]s", err, n.id)
	}
	return err
}

func (c *change) remove(ctx context.Context, id string, force bool) error {
	request := []string{"RAFT.LEAVE", id}
	if force {
		request = append(request, "FORCE")
	} else if err := checkRemoval(c.report.Members, id); err != nil {
		return err
	}
	running := c.report.Member(id) != nil && c.report.Member(id).Up
	if c.report.Reporter == id { // a removed node can no longer describe the cluster
		if i := slices.IndexFunc(c.report.Members, func(m diagnosis.Member) bool { return m.ID != id && m.Up }); i >= 0 {
			c.session.MoveTo(c.report.Members[i].RESP)
		}
	}
	removed := false
	err := c.repeat(ctx, func() error {
		m := c.report.Member(id)
		switch {
		case m == nil || m.Role == string(api.Removed):
			return nil
		case removed && m.Up && !running: // its replacement has already joined under the same ID
			return nil
		case removed:
			return waitingFor(c.report.Reporter + " to learn of the removal")
		}
		err := c.send(ctx, request...)
		removed = errors.Is(err, errRepeat)
		return err
	})
	if err == nil && running {
		c.log.Printf("Removed %s. You can stop it now.", id)
	} else if err == nil {
		c.log.Printf("Removed %s.", id)
	} else if ctx.Err() != nil {
		return fmt.Errorf("%w; %s may still be removed: see raftkv members", err, id)
	}
	return err
}

// checkRemoval refuses to leave the cluster without a quorum. The leader checks this too, but older
// releases do not.
func checkRemoval(members []diagnosis.Member, id string) error {
	var remaining int
	var down []string
	for _, m := range members {
		if m.ID == id && !m.Voter {
			return nil
		}
		if m.ID != id && m.Voter {
			if remaining++; !m.Up {
				down = append(down, m.ID)
			}
		}
	}
	switch {
	case remaining == 0:
		return fmt.Errorf("%s is the last voter", id)
	case remaining-len(down) <= remaining/2:
		return fmt.Errorf("removing %s would leave no quorum, with %d of %d voters running: first start or remove %s",
			id, remaining-len(down), remaining, strings.Join(down, ", "))
	}
	return nil
}

func (c *change) demote(ctx context.Context, id string) error {
	accepted := false
	err := c.repeat(ctx, func() error {
		if m := c.report.Member(id); accepted && m != nil && !m.Voter && !m.Suspended {
			return nil
		}
		err := c.send(ctx, "RAFT.DEMOTE", id)
		accepted = errors.Is(err, errRepeat)
		return err
	})
	if err == nil {
		c.log.Printf("%s is a learner.", id)
	}
	return err
}

// transfer moves leadership to the member id or, if id is empty, to any other voter.
func (c *change) transfer(ctx context.Context, id string) error {
	request, from := []string{"RAFT.TRANSFER"}, c.report.Leader
	if m := c.report.Member(id); m != nil {
		if request = append(request, id); !m.Up || !m.Voter {
			return fmt.Errorf("%s cannot lead: it is not a running voter", id)
		}
	}
	transferred := false
	err := c.repeat(ctx, func() error {
		switch leader := c.report.Leader; {
		case leader == "":
			return waitingFor("a leader")
		case leader == id || id == "" && leader != from:
			return nil
		case transferred:
			return fmt.Errorf("leadership was transferred, but %s leads now: check the nodes' --leader-priority", leader)
		}
		err := c.send(ctx, request...)
		transferred = errors.Is(err, errRepeat)
		return err
	})
	if err == nil {
		c.log.Printf("%s is the leader.", c.report.Leader)
		c.warnOfPriority()
	}
	return err
}

// warnOfPriority names the voters to which the leader will yield.
func (c *change) warnOfPriority() {
	leader := c.report.Member(c.report.Leader)
	for _, m := range c.report.Members {
		if leader != nil && leader.Node != nil && m.Node != nil && m.Voter && m.Node.Priority > leader.Node.Priority {
			c.log.Printf("%s has a higher priority, and takes over whenever it is healthy. To prevent that, send it CONFIG SET leader-priority %d.", m.ID, leader.Node.Priority)
		}
	}
}

// checkQuorum refuses a change that the cluster cannot commit.
func (c *change) checkQuorum() error {
	for _, f := range c.report.Findings {
		if f.Code == diagnosis.NoQuorum || f.Code == diagnosis.NodeRemoved || f.Code == diagnosis.NodeRetired {
			return fmt.Errorf("nothing was changed: %s %s", f.Cause, f.Next)
		}
	}
	return nil
}

// repeat calls step, each time with a new report, until step succeeds or fails permanently. It prints
// what it is waiting for whenever that changes.
func (c *change) repeat(ctx context.Context, step func() error) error {
	var last waitingFor
	for err := step(); ; {
		reason, waiting := errors.AsType[waitingFor](err)
		switch {
		case err == nil, ctx.Err() == nil && !waiting && !errors.Is(err, errRepeat):
			return err
		case waiting && reason != last && ctx.Err() == nil:
			c.log.Printf("Waiting for %s.", string(reason))
			last = reason
		}
		if !sleep.For(ctx, admin.PollInterval) {
			return fmt.Errorf("%v while waiting for %s", context.Cause(ctx), string(cmp.Or(last, "the leader's reply")))
		}
		if r, failure := c.session.Report(ctx); failure != nil {
			err = retryable(failure)
		} else {
			c.report = r
			err = step()
		}
	}
}

// send runs a command that changes the membership. It returns errRepeat on success, and never nil.
func (c *change) send(ctx context.Context, words ...string) error {
	if err := c.session.Change(ctx, requestTimeout, words...); err != nil {
		return retryable(err)
	}
	return errRepeat
}

// retryable converts the errors of an election or a dead node into waitingFor. The next report shows
// whether the request took effect.
func retryable(err error) error {
	switch {
	case admin.IsTransient(err):
		return waitingFor("a leader")
	case errors.Is(err, admin.ErrNoAnswer):
		return waitingFor("a member to answer")
	}
	return err
}

func (c *change) memberIDs() string {
	var ids []string
	for _, m := range c.report.Members {
		ids = append(ids, m.ID)
	}
	return strings.Join(ids, ", ")
}

// joinList returns the Raft addresses of the members other than id.
func (c *change) joinList(id string) string {
	var addrs []string
	for _, m := range c.report.Members {
		if m.ID != id {
			addrs = append(addrs, m.Raft)
		}
	}
	return strings.Join(addrs, ",")
}
