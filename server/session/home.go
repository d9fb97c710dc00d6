package session

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/shard/home"
)

const errHomeInMulti resp.Error = "ERR with several groups, a transaction cannot change functions or loaded scripts"

func (sh *Shared) newHomeLink() *home.Link {
	return home.New(home.Config{
		Group: sh.Group, Groups: sh.Groups, Replica: sh.Replicator, Machine: sh.Machine, Users: sh.Users, Log: sh.Log,
		Leads:   func() bool { _, self, _ := sh.Replicator.Leader(); return self },
		Execute: sh.RunForwarded, OnPoll: sh.Auth.RecordContact,
		Settle: func(ctx context.Context) error { return sh.Auth.Peers.Settle(ctx) },
		Agreed: func(edits []system.UserChange) []system.UserChange { return sh.Auth.Peers.Agreed(edits) },
		Submit: func(args [][]byte) ([]byte, error) {
			defer sh.EnforceUsers()
			return pipeline.SubmitSystem(sh.Replicator, api.Command{Args: args})
		},
	})
}

// involveHome does what an authorized data command needs from the home group of a sharded cluster. It returns the
// handler that must run in its place, if any.
func (s *Session) involveHome(decl *spec.Command) (Handler, error) {
	if id, needed := s.shared.Home.NeedsLoan(decl, s.args); needed {
		return nil, s.batch.Prepare(decl, s.args, func() error { return s.shared.Home.Borrow(s.ctx, id) })
	}
	if !guard.RunsAtHome(decl) {
		return nil, nil
	}
	mayHaveGroups := s.ShardState() == nil && (s.shared.Group != "" || !s.shared.Users.CaughtUp()) // in entries that are not applied yet
	if mayHaveGroups {
		if err := s.batch.AtHome(func() error { return s.AuthorizeLatest(s.args) }); err != nil {
			s.batch.Refusal = err
			return nil, s.WireError(err, nil)
		}
	}
	if p := s.shared.preparations[decl.Name]; decl.Prepared && p.AtHome != nil {
		if run, err := p.AtHome(s, decl, s.args); run != nil || err != nil {
			return run, err
		}
	}
	switch {
	case !s.shared.Home.Sharded():
		return nil, nil
	case s.txn != nil:
		return nil, errHomeInMulti
	}
	return func(s *Session, args [][]byte, w *resp.Writer) error { return s.runAtHome(decl, args, w) }, nil
}

// atHome returns the session command that calls run in place of a data command, in order with the pipeline's other
// commands for the home group.
func atHome(decl *spec.Command, run Handler) *Command {
	return &Command{Command: *decl, Run: func(s *Session, args [][]byte, w *resp.Writer) error {
		return s.batch.AtHome(func() error { return run(s, args, w) })
	}}
}

func (s *Session) runAtHome(decl *spec.Command, args [][]byte, w *resp.Writer) error {
	err := s.AuthorizeLatest(args)
	if err != nil {
		return err
	}
	change := home.Change{Args: CloneArgs(args), Prefix: pipeline.CallerPrefix(decl, s.Account())}
	var reply []byte
	s.Block(func(context.Context) {
		reply, err = s.shared.Home.Change(api.WithAuthor(s.shared.Aborted, s.Stamp()), change)
	})
	if err == nil {
		w.Raw(reply)
	}
	return err
}
