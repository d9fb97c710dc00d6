package session

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/search/drop"
)

const (
	// maxAtomicDropBytes is the size of the keyspace up to which FT.DROPINDEX DD is a single entry.
	maxAtomicDropBytes = 8 << 20
	// dropTimeout is how long FT.DROPINDEX DD waits for the deletions, and createTimeout how long FT.CREATE waits for them.
	dropTimeout   = 5 * time.Minute
	createTimeout = 30 * time.Second
	dropPoll      = 5 * time.Millisecond
)

const (
	errDropUnfinished resp.Error = "UNKNOWN the index is dropped, but its documents are still being deleted; repeat the command to wait for that"
	errCreateTooEarly resp.Error = "TRYAGAIN the documents of a dropped index with this name are still being deleted"
)

// dropsInStrides reports whether the current command deletes an index's documents, and needs several entries for it.
func (s *Session) dropsInStrides(decl *spec.Command) bool {
	if decl.Inner != nil || decl.Name != "FT.DROPINDEX" && decl.Name != "FT.DROP" || s.txn != nil || s.db() != 0 {
		return false
	}
	if deletes, _ := generic.DeletesDocuments(s.args); !deletes {
		return false
	}
	_, leads, _ := s.shared.Replicator.Leader()
	_, begun := s.shared.Machine.Catalog().Dropping(string(s.args[1]))
	acceptsWrites := leads || s.Forwards() || s.shared.Mode == Cluster
	return s.shared.Home.Sharded() || acceptsWrites && (begun || s.shared.Machine.Bytes() > maxAtomicDropBytes)
}

// dropInStrides marks an index as dropped, and waits until the leader has deleted its documents.
func (s *Session) dropInStrides(decl *spec.Command, args [][]byte, w *resp.Writer) error {
	args = cloneArgs(args)
	if err := s.AuthorizeLatest(args); err != nil {
		return err
	}
	if _, err := s.shared.Replicator.FollowerBarrier(s.ctx); err != nil {
		return err
	}
	catalog := s.shared.Machine.Catalog()
	d, begun := catalog.Dropping(string(args[1]))
	if !begun {
		d.Definition = catalog.Resolve(string(args[1]))
	}
	if d.Definition == nil {
		return schema.ErrUnknownIndex
	}
	if !s.Account().Permissions().AllowsPrefixes(decl, args, d.Prefixes, permission.Reading|permission.Writing) {
		s.LogDenial(acl.Entry{Reason: acl.DeniedKey, User: s.Account().Name, Object: d.Name})
		return schema.ErrNoPermission
	}
	var err error
	s.Block(func(ctx context.Context) {
		if !begun {
			d.ID, err = s.beginDrop(d.Definition)
		}
		if err == nil && !s.shared.awaitDrop(ctx, d, dropTimeout) {
			err = errDropUnfinished
		}
	})
	if err == nil {
		w.OK()
	}
	return err
}

// beginDrop returns the ID of the new drop.
func (s *Session) beginDrop(d *schema.Definition) (uint64, error) {
	ctx, args, before := api.WithAuthor(s.shared.Aborted, s.Stamp()), generic.BeginDrop(d), s.shared.Events.LastFlush()
	var id int64
	var err error
	if s.shared.Home.Sharded() {
		id, err = intReply(s.shared.Home.Change(ctx, home.Change{Args: args}))
	} else {
		id, err = intReply(s.shared.runTrusted(s.shared.Aborted, args, s.ClientAddress(), s.Account().Name))
	}
	if err != nil {
		return 0, err
	}
	if _, err := s.shared.Replicator.FollowerBarrier(s.shared.Aborted); err == nil && s.shared.Events.LastFlush() > before {
		s.shared.Events.Attribute(events.Claim{
			Kind: events.Destructive, Subject: events.Command(args), After: before, User: s.Account().Name, Address: s.ClientAddress(),
		})
	}
	return uint64(id), nil
}

// awaitDrop waits until a drop that this node's group has committed has ended, and reports whether it has.
func (sh *Shared) awaitDrop(ctx context.Context, d schema.Drop, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for caughtUp := false; ; {
		if !caughtUp {
			_, err := sh.Replicator.FollowerBarrier(ctx)
			caughtUp = err == nil
		}
		if current, _ := sh.Machine.Catalog().Dropping(d.Name); caughtUp && current.ID != d.ID {
			return true
		}
		if !sleep.For(ctx, dropPoll) {
			return false
		}
	}
}

// awaitName waits until no unfinished drop holds the name of a new index.
func (s *Session) awaitName(name string) error {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	defer context.AfterFunc(s.shared.Stopping, cancel)()
	if d, taken := s.shared.Machine.Catalog().Dropping(name); taken && !s.shared.awaitDrop(ctx, d, createTimeout) {
		return errCreateTooEarly
	}
	return nil
}

func (sh *Shared) newDropWorker() *drop.Worker {
	return drop.New(drop.Config{
		Catalog: sh.Machine.Catalog, Log: sh.Log,
		Leads: func() bool {
			_, leads, _ := sh.Replicator.Leader()
			return leads && (!sh.Home.Sharded() || sh.Machine.Shards().IsHome())
		},
		Stride: func(ctx context.Context, args [][]byte) (int64, error) {
			if sh.Home.Sharded() {
				return intReply(sh.Home.DeleteDocuments(ctx, args))
			}
			return intReply(sh.runTrusted(ctx, args, "", ""))
		},
		Finish: func(ctx context.Context, args [][]byte) (err error) {
			if sh.Home.Sharded() {
				_, err = sh.Home.Change(ctx, home.Change{Args: args})
			} else {
				_, err = intReply(sh.runTrusted(ctx, args, "", ""))
			}
			return err
		},
	})
}

// runTrusted runs a data command at the leader, without permission checks. The audit log names the given client.
func (sh *Shared) runTrusted(ctx context.Context, args [][]byte, address, user string) ([]byte, error) {
	worker := newSession(sh, Port{Mode: Standalone}, nil) // this mode forwards
	defer worker.cancel()
	worker.Trust()
	worker.SetOrigin(address, "")
	worker.batch.ForwardedUsers = []string{user}
	return worker.capture(ctx, func() { worker.dispatchDeclared(args) })
}

func intReply(raw []byte, err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	reply, err := resp.Parse(raw)
	if err != nil {
		return 0, err
	}
	return reply.Int, reply.Err()
}
