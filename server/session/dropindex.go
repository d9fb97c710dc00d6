package session

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/shard/home"
	"github.com/raftkv/raftkv/server/observe/events"
)

const (
	// maxAtomicDropBytes is the size of the keyspace up to which FT.DROPINDEX DD is a single entry.
	maxAtomicDropBytes = 8 << 20
	// dropStepTimeout is how long one step of a longer drop is retried, which covers a failover or a slot move.
	dropStepTimeout = 30 * time.Second
	dropRetryDelay  = 50 * time.Millisecond
)

// dropsInStrides reports whether the current command deletes an index's documents, and needs several entries for it.
func (s *Session) dropsInStrides(decl *spec.Command) bool {
	if decl.Inner != nil || decl.Name != "FT.DROPINDEX" && decl.Name != "FT.DROP" || s.txn != nil || s.db() != 0 {
		return false
	}
	if deletes, _ := commands.DeletesDocuments(s.args); !deletes {
		return false
	}
	_, leads, _ := s.Replicator.Leader()
	acceptsWrites := leads || s.Forwards() || s.Mode == Cluster
	return s.Home.Sharded() || acceptsWrites && s.Machine.Bytes() > maxAtomicDropBytes
}

// dropInStrides deletes the documents of an index and then drops it; see fsm/commands/search_drop.go.
func (s *Session) dropInStrides(decl *spec.Command, args [][]byte, w *resp.Writer) error {
	args = cloneArgs(args)
	if err := s.AuthorizeLatest(args); err != nil {
		return err
	}
	if _, err := s.Replicator.FollowerBarrier(s.ctx); err != nil {
		return err
	}
	d := s.Machine.Catalog().Resolve(string(args[1]))
	if d == nil {
		return schema.ErrUnknownIndex
	}
	if !s.Account().Permissions().AllowsPrefixes(decl, args, d.Prefixes, permission.Reading|permission.Writing) {
		s.LogDenial(acl.Entry{Reason: acl.DeniedKey, User: s.Account().Name, Object: d.Name})
		return schema.ErrNoPermission
	}
	var err error
	s.Block(func(ctx context.Context) { err = s.runDrop(ctx, d) })
	if err != nil {
		return resp.Error("UNKNOWN only some documents may have been deleted; repeat the command: " + s.WireError(err, nil))
	}
	w.OK()
	return nil
}

func (s *Session) runDrop(ctx context.Context, d *schema.Definition) error {
	for cursor, first := int64(0), true; first || cursor != 0; first = false {
		stride, before := commands.DelDocs(d, cursor), s.Events.LastFlush()
		reply, err := s.retryDropStep(ctx, stride)
		if err != nil {
			return err
		}
		s.attributeStride(ctx, stride, before)
		cursor = reply.Int
	}
	_, err := s.retryDropStep(ctx, schema.Args([]string{"FT.DROPINDEX", d.Name}))
	if errors.Is(err, schema.ErrUnknownIndex) { // an earlier attempt has succeeded
		return nil
	}
	return err
}

// attributeStride names the client in the event of a stride, if it has one in this group.
func (s *Session) attributeStride(ctx context.Context, stride [][]byte, after uint64) {
	if _, err := s.Replicator.FollowerBarrier(ctx); err == nil && s.Events.LastFlush() > after {
		s.Events.Attribute(events.Claim{
			Kind: events.Destructive, Subject: events.Command(stride), After: after, User: s.Account().Name, Address: s.ClientAddress(),
		})
	}
}

// retryDropStep runs an idempotent command until it has a definite reply.
func (s *Session) retryDropStep(ctx context.Context, args [][]byte) (resp.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, dropStepTimeout)
	defer cancel()
	for {
		var reply resp.Value
		raw, err := s.runDropStep(ctx, args)
		if err == nil {
			reply, err = resp.Parse(raw)
		}
		if err == nil {
			err = reply.Err()
		}
		if err == nil {
			return reply, nil
		}
		switch code, _, _ := strings.Cut(string(s.WireError(err, nil)), " "); code {
		case "UNKNOWN", "TRYAGAIN", "CLUSTERDOWN":
			if sleep.For(ctx, dropRetryDelay) {
				continue
			}
		}
		return reply, err
	}
}

func (s *Session) runDropStep(ctx context.Context, args [][]byte) ([]byte, error) {
	switch {
	case !s.Home.Sharded():
		worker := newSession(s.Shared, Port{Mode: Standalone}, nil) // this mode forwards to any new leader
		defer worker.cancel()
		worker.Trust()
		worker.SetOrigin(s.ClientAddress(), "")
		worker.batch.ForwardedUsers = []string{s.Account().Name}
		return worker.capture(ctx, func() { worker.dispatchDeclared(args) })
	case string(args[0]) == commands.NameDelDocs:
		return s.Home.DeleteDocuments(api.WithAuthor(ctx, s.Stamp()), args)
	}
	return s.Home.Change(api.WithAuthor(ctx, s.Stamp()), home.Change{Args: args})
}
