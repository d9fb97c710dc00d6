package server

import (
	"context"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/export"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/observe/auditlog"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/users"
)

// Exports returns the registry of Redis replicas and change feeds.
func (s *Server) Exports() *export.Exports { return s.commands.Exports }

// StreamTimeout returns how long the reader of a change feed or a backup may stall.
func (s *Server) StreamTimeout() time.Duration { return s.shared.Settings.StreamTimeout() }

const errFeedDenied resp.Error = "NOPERM the feed of changes needs a user who may run DUMP"

// OpenFeed opens a change feed filtered by user's permissions. A change reveals as much about a key
// as DUMP, so the feed requires permission to run DUMP.
func (s *Server) OpenFeed(ctx context.Context, user string, q export.Query) (*export.Feed, error) {
	dump, functions := [][]byte{[]byte("DUMP"), nil}, [][]byte{[]byte("FUNCTION"), []byte("DUMP")}
	renames := s.shared.Catalog.Renames
	if renames.Hides("DUMP") {
		return nil, resp.UnknownCommand(dump[:1])
	}
	declDump, _ := s.shared.Catalog.Lookup(dump)
	declFunctions, _ := s.shared.Catalog.Lookup(functions)
	first, loginValid := s.shared.Users.Table().Get(user), api.LoginCheck(ctx)
	if s.shared.Auth.AwaitLatest(ctx) != nil {
		return nil, export.ErrStale
	}
	if len(q.DBs) > 0 && slices.Max(q.DBs) >= s.shared.Databases() {
		return nil, resp.ErrDBRange
	}
	var checked *users.Table
	q.Permissions = func() (export.Permissions, error) {
		t := s.shared.Users.Table()
		if err := auth.StandingError(t); err != nil {
			return export.Permissions{}, err
		}
		a := t.Get(user)
		if first == nil || !first.Same(a) || a.Check(declDump, dump).Reason == acl.DeniedCommand {
			return export.Permissions{}, errFeedDenied
		}
		if t != checked && !loginValid() {
			return export.Permissions{}, resp.ErrNoAuth
		}
		checked = t
		reads := func(key []byte) bool {
			return a.All() || a.Check(declDump, [][]byte{dump[0], key}).Reason == acl.Allowed
		}
		return export.Permissions{
			Key: reads, Command: func(args [][]byte) bool { return a.All() || s.allKeys(args, reads) },
			Functions: !renames.Hides("FUNCTION") && a.Check(declFunctions, functions).Reason == acl.Allowed,
			Indexes:   a.Permissions().AllowsPrefixes(declDump, dump, []string{""}, permission.Reading),
		}, nil
	}
	feed, err := s.Exports().OpenFeed(ctx, q)
	s.shared.Auth.AuditDenial(err, auditlog.Denial{User: user, Address: events.Address(ctx, ""), Reason: "command", Object: "dump", Context: "http"})
	return feed, err
}

// allKeys reports whether pred is true for every key of a command.
func (s *Server) allKeys(args [][]byte, pred func(key []byte) bool) bool {
	decl, known := s.shared.Catalog.Lookup(args)
	if !known || !decl.HasKeys() {
		return known
	}
	keys, valid := spec.Keys(nil, decl, args)
	return valid && !slices.ContainsFunc(keys, func(k spec.KeyPos) bool { return !pred(args[k.Pos]) })
}
