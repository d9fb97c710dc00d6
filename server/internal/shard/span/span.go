// Package span runs the data commands that span the groups of a sharded cluster, and fetches what a command needs from
// another group before it runs. It does not decide where a command runs; route.Place does, from the declared reach.
package span

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/internal/shard/gather"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/internal/tracking"
	"github.com/raftkv/raftkv/server/session"
)

// A Runner implements session.Spanner. It is safe for concurrent use.
type Runner struct {
	Machine  *fsm.Machine
	Home     *home.Link
	Tracking *tracking.Table
	// Groups and Gatherer are nil if the cluster cannot be sharded.
	Groups   api.Groups
	Gatherer *gather.Gatherer
	// Aborted is canceled when shutdown kills the remaining connections.
	Aborted context.Context
}

// Handler implements session.Spanner.
func (r *Runner) Handler(p route.Placement, decl *spec.Command) session.Handler {
	var run func(*session.Session, *spec.Command, [][]byte, *resp.Writer) error
	switch p {
	case route.AtHome:
		run = r.atHome
	case route.Gather:
		run = r.gather
	case route.EachGroup:
		run = r.inEachGroup
	}
	return func(s *session.Session, args [][]byte, w *resp.Writer) error { return run(s, decl, args, w) }
}

func (r *Runner) atHome(s *session.Session, decl *spec.Command, args [][]byte, w *resp.Writer) error {
	if err := s.Batch().Route.ConfirmRoutedWrite(); err != nil {
		return err
	}
	err := s.AuthorizeLatest(args)
	if err != nil {
		return err
	}
	change := home.Change{Args: session.CloneArgs(args), Prefix: pipeline.CallerPrefix(decl, s.Account())}
	var reply []byte
	s.Block(func(context.Context) { reply, err = r.Home.Change(api.WithAuthor(r.Aborted, s.Stamp()), change) })
	if err == nil {
		w.Raw(reply)
	}
	return err
}

func (r *Runner) gather(s *session.Session, decl *spec.Command, args [][]byte, w *resp.Writer) error {
	var parts [][]byte
	err := s.ReadDerived(func(now int64) (err error) {
		if err = s.Reauthorize(decl, args); err == nil { // the barrier may have changed the users
			request := gather.Request{DB: int(s.DB.Load()), Args: args, Permissions: s.Account().Permissions().Encode()}
			parts, err = r.Gatherer.Gather(s.Context(), request, now)
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.Machine.MergeParts(args, parts, w)
}

func (r *Runner) inEachGroup(s *session.Session, decl *spec.Command, args [][]byte, w *resp.Writer) error {
	err := s.Batch().UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
		if decl.IsFlush() {
			if err := s.Batch().Route.ConfirmRoutedWrite(); err != nil {
				return err
			}
		}
		return c.Keyspace(ctx, caller, router.KeyspaceCommand{Reach: decl.Reach, Args: args}, w)
	})
	if !decl.IsFlush() {
		return err
	}
	if _, isReply := errors.AsType[resp.Error](err); err != nil && !isReply {
		// Fail the rest of the pipeline. Otherwise a client that retries the flush would delete the pipeline's later
		// writes.
		s.Batch().Refusal = err
	}
	if r.Tracking.Active() {
		r.Tracking.FlushAll()
		r.Tracking.Sync()
	}
	return err
}

// ErrOneGroup is returned by Databases if this node's own statistics cover what the client sees.
var ErrOneGroup = errors.New("the client sees one group")

// Databases returns the statistics of the databases over all groups.
func Databases(s *session.Session) (databases []fsm.DBStats, err error) {
	if !s.RoutesKeys() || s.NodeOnly() {
		return nil, ErrOneGroup
	}
	refused := s.Batch().UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
		databases, err = c.Databases(ctx, caller)
		return nil // INFO still succeeds
	})
	return databases, errors.Join(refused, err)
}
