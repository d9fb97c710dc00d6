package ftcommands

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/search/drop"
	"github.com/raftkv/raftkv/server/session"
)

const (
	// maxAtomicDropBytes is the size of the keyspace up to which FT.DROPINDEX DD is a single entry.
	maxAtomicDropBytes = 8 << 20
	// dropTimeout is how long FT.DROPINDEX DD waits for the deletions.
	dropTimeout = 5 * time.Minute
	dropPoll    = 5 * time.Millisecond
)

const errDropUnfinished resp.Error = "UNKNOWN the documents of the index are still being deleted; repeat the command to wait for that"

// dropAtHome replaces a drop that is too long for one log entry by dropInStrides.
func (c *Commands) dropAtHome(s *session.Session, decl *spec.Command, args [][]byte) (session.Handler, error) {
	if !c.needsStrides(s, decl, args) {
		return c.changeAtHome(s, decl, args)
	}
	return func(s *session.Session, args [][]byte, w *resp.Writer) error {
		return c.dropInStrides(s, decl, args, w)
	}, nil
}

// needsStrides reports whether a drop deletes the index's documents, and needs several entries for it.
func (c *Commands) needsStrides(s *session.Session, decl *spec.Command, args [][]byte) bool {
	if decl.Inner != nil || s.InTransaction() || s.DB.Load() != 0 {
		return false
	}
	if deletes, _ := ddl.DeletesDocuments(args); !deletes {
		return false
	}
	_, leads, _ := c.shared.Replicator.Leader()
	_, begun := findDrop(c.shared.Machine.Catalog(), args[1])
	acceptsWrites := leads || s.Forwards() || c.shared.Mode == session.Cluster
	return c.shared.Home.Sharded() || acceptsWrites && (begun || c.shared.Machine.Bytes() > maxAtomicDropBytes)
}

// findDrop returns the unfinished drop that has a name, or had it as an alias.
func findDrop(c *schema.Catalog, name []byte) (schema.Drop, bool) {
	if d, ok := c.Dropping(string(name)); ok {
		return d, true
	}
	return c.ResolveDrop(string(name))
}

// dropInStrides marks an index as dropped, and waits until the leader has deleted its documents.
func (c *Commands) dropInStrides(s *session.Session, decl *spec.Command, args [][]byte, w *resp.Writer) error {
	args = session.CloneArgs(args)
	if err := s.AuthorizeLatest(args); err != nil {
		return err
	}
	if _, err := c.shared.Replicator.FollowerBarrier(s.Context()); err != nil {
		return err
	}
	catalog := c.shared.Machine.Catalog()
	d, begun := findDrop(catalog, args[1])
	if !begun {
		d.Definition = catalog.Resolve(string(args[1]))
	}
	if _, conditional := ddl.Plain(args); d.Definition == nil && conditional {
		w.OK()
		return nil
	} else if d.Definition == nil {
		return schema.ErrUnknownIndex
	}
	if !s.Account().Permissions().AllowsPrefixes(decl, args, d.Prefixes, permission.Reading|permission.Writing) {
		s.LogDenial(acl.Entry{Reason: acl.DeniedKey, User: s.Account().Name, Object: d.Name})
		return schema.ErrNoPermission
	}
	var err error
	s.Block(func(ctx context.Context) {
		if !begun {
			d.ID, err = c.beginDrop(s, d.Definition)
		}
		if err == nil && !c.awaitDrop(ctx, d, dropTimeout) {
			err = errDropUnfinished
		}
	})
	if err == nil {
		w.OK()
	}
	return err
}

// beginDrop returns the ID of the new drop.
func (c *Commands) beginDrop(s *session.Session, d *schema.Definition) (uint64, error) {
	ctx, args, before := api.WithAuthor(c.shared.Aborted, s.Stamp()), ddl.BeginDrop(d), c.shared.Events.LastFlush()
	var id int64
	var err error
	if c.shared.Home.Sharded() {
		id, err = intReply(c.shared.Home.Change(ctx, home.Change{Args: args}))
	} else {
		id, err = intReply(c.shared.RunTrusted(c.shared.Aborted, args, s.ClientAddress(), s.Account().Name))
	}
	if err != nil {
		return 0, err
	}
	if _, err := c.shared.Replicator.FollowerBarrier(c.shared.Aborted); err == nil && c.shared.Events.LastFlush() > before {
		c.shared.Events.Attribute(events.Claim{
			Kind: events.Destructive, Subject: events.Command(args), After: before, User: s.Account().Name, Address: s.ClientAddress(),
		})
	}
	return uint64(id), nil
}

// awaitDrop waits until a drop that this node's group has committed has ended, and reports whether it has.
func (c *Commands) awaitDrop(ctx context.Context, d schema.Drop, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for caughtUp := false; ; {
		if !caughtUp {
			_, err := c.shared.Replicator.FollowerBarrier(ctx)
			caughtUp = err == nil
		}
		if current, _ := c.shared.Machine.Catalog().Dropping(d.Name); caughtUp && current.ID != d.ID {
			return true
		}
		if !sleep.For(ctx, dropPoll) {
			return false
		}
	}
}

func (c *Commands) newDropWorker() *drop.Worker {
	sh := c.shared
	return drop.New(drop.Config{
		Catalog: sh.Machine.Catalog, Log: sh.Log,
		Leads: func() bool {
			_, leads, _ := sh.Replicator.Leader()
			return leads && (!sh.Home.Sharded() || sh.Machine.Shards().IsHome())
		},
		Stride: func(ctx context.Context, args [][]byte) (int64, error) {
			if sh.Home.Sharded() {
				return c.deleteInGroups(ctx, args)
			}
			return intReply(sh.RunTrusted(ctx, args, "", ""))
		},
		Progress: func(ctx context.Context, args [][]byte) (int64, error) {
			if sh.Home.Sharded() {
				return c.progressOfGroups(ctx, args)
			}
			return intReply(sh.RunTrusted(ctx, args, "", ""))
		},
		Finish: func(ctx context.Context, args [][]byte) (err error) {
			if sh.Home.Sharded() {
				_, err = sh.Home.Change(ctx, home.Change{Args: args})
			} else {
				_, err = intReply(sh.RunTrusted(ctx, args, "", ""))
			}
			return err
		},
	})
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
