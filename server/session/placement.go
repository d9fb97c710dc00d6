package session

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/route"
)

// This file is the route stage of dispatch. It handles the commands that span groups, as route.Place directs. All other
// data commands go to the batch, which chooses their group by slot.

// A Spanner does the work of a data command that involves other groups.
type Spanner interface {
	// Prepare is called before a data command is queued or added to the batch, if the command spans groups, has a
	// prefix such as RAFT.ONCE, or runs a script. It returns the command to run, which is usually unchanged.
	Prepare(s *Session, decl *spec.Command, args [][]byte) (*spec.Command, [][]byte, error)
	// Handler returns the handler for a command whose placement is route.AtHome, route.Gather or route.EachGroup.
	Handler(p route.Placement, decl *spec.Command) Handler
}

// place is the slow path of route. It is a separate function so that the compiler can inline route.
func (s *Session) place(c *call) outcome {
	var err error
	if c.decl.Reach.SpansGroups() || !s.shared.Users.CaughtUp() {
		err = s.placeAmongGroups(c)
	}
	if decl := c.decl; err == nil && c.cmd == nil && (decl.Reach.SpansGroups() || decl.Prefix != nil || decl.Runs != spec.NoScriptRef) && s.ChecksSlots() {
		c.decl, c.args, err = s.shared.Spanner.Prepare(s, decl, c.args)
		s.args = c.args
	}
	if err != nil {
		return s.fail(c, err)
	}
	return proceed
}

// placeAmongGroups first catches up with the leader if this node's view of the groups may be stale. Then, if the data
// command spans groups, it sets c.cmd to a session command that runs it.
func (s *Session) placeAmongGroups(c *call) error {
	decl := c.decl
	cmd, view := route.NewCommand(decl, c.args), s.clusterView(decl)
	cmd.InMulti = s.txn != nil
	placement, refusal := route.Place(&cmd, &view)
	if placement == route.CatchUp {
		if err := s.catchUp(c); err != nil {
			return err
		}
		view = s.clusterView(decl)
		view.Behind = false
		placement, refusal = route.Place(&cmd, &view)
	}
	if !decl.Reach.SpansGroups() {
		return nil
	}
	var run Handler
	if p := s.shared.preparations[decl.Name]; decl.Prepared && decl.Reach == spec.HomeGroup && p.AtHome != nil {
		var err error
		if run, err = p.AtHome(s, decl, c.args); err != nil {
			return err
		}
	}
	if cmd.InMulti && s.CountsCrossSlot() && (!decl.Reach.IsKeyspace() || s.IsPlain() && !cmd.Wrapped) {
		s.CountNeedsOneGroup(decl, "a transaction cannot use all groups")
	}
	switch {
	case run != nil:
	case placement == route.Refuse:
		return refusal
	case placement == route.AtHome, placement == route.Gather, placement == route.EachGroup:
		run = s.shared.Spanner.Handler(placement, decl)
	default:
		return nil
	}
	if c.cmd = (&Command{Command: *decl, Run: run}); decl.Reach == spec.HomeGroup {
		c.cmd.Run = func(s *Session, args [][]byte, w *resp.Writer) error {
			return s.batch.Gate.AtHome(func() error { return run(s, args, w) })
		}
	}
	return nil
}

// clusterView returns the view for deciding whether a command spans groups.
func (s *Session) clusterView(decl *spec.Command) route.View {
	sh, v := s.shared, s.SlotView()
	v.Level, v.Trusted, v.Plain = s.Level().Kind, s.Trusted(), s.IsPlain() && sh.Groups != nil
	v.Grouped = sh.Groups != nil && sh.Machine.ShardsOrWaiting(sh.Group).Sharded()
	v.Behind = !sh.Users.CaughtUp() || decl.Reach == spec.HomeGroup && sh.Group != "" // the group may have been added meanwhile
	return v
}

// catchUp runs a read barrier. An error also fails the rest of the pipeline.
func (s *Session) catchUp(c *call) error {
	if c.decl.Reach != spec.HomeGroup {
		return s.batch.AwaitCurrent()
	}
	if err := s.batch.Gate.AtHome(func() error { return s.AuthorizeLatest(c.args) }); err != nil {
		s.batch.Refusal = err
		return s.WireError(err, nil)
	}
	return nil
}

// Batch returns the session's batch, for a Spanner.
func (s *Session) Batch() *pipeline.Batch { return &s.batch }
