package server

import (
	"context"
	"slices"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
	"github.com/raftkv/raftkv/server/export"
)

// Exports are the replicas and the readers of changes.
func (s *Server) Exports() *export.Exports { return s.commands.Exports }

const errNoFeed resp.Error = "NOPERM the feed of changes needs a user who may run DUMP"

// OpenFeed opens a feed of the changes that a user may see. A change shows as much of a key as
// DUMP does, so that is the right that it needs.
func (s *Server) OpenFeed(ctx context.Context, user string, q export.Query) (*export.Feed, error) {
	dump, functions := [][]byte{[]byte("DUMP"), nil}, [][]byte{[]byte("FUNCTION"), []byte("DUMP")}
	declDump, _ := s.shared.Catalog.Called(dump)
	declFunctions, _ := s.shared.Catalog.Called(functions)
	first := s.shared.Users.Table().Get(user)
	q.Rights = func() (export.Rights, error) {
		a := s.shared.Users.Table().Get(user)
		if first == nil || !first.Same(a) || a.Check(declDump, dump).Reason == acl.DeniedCommand {
			return export.Rights{}, errNoFeed
		}
		reads := func(key []byte) bool {
			return a.All() || a.Check(declDump, [][]byte{dump[0], key}).Reason == acl.Allowed
		}
		return export.Rights{
			Key: reads, Command: func(args [][]byte) bool { return a.All() || s.allKeys(args, reads) },
			Functions: a.Check(declFunctions, functions).Reason == acl.Allowed,
		}, nil
	}
	return s.Exports().OpenFeed(ctx, q)
}

// allKeys says whether something holds for each key that a command names.
func (s *Server) allKeys(args [][]byte, holds func(key []byte) bool) bool {
	decl, known := s.shared.Catalog.Called(args)
	if !known || !decl.HasKeys() {
		return known
	}
	keys, sound := spec.Keys(nil, decl, args)
	return sound && !slices.ContainsFunc(keys, func(k spec.KeyPos) bool { return !holds(args[k.Pos]) })
}
