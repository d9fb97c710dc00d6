package ftcommands

import (
	"cmp"
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

// createTimeout is how long FT.CREATE waits until the documents of a dropped index with its name are deleted.
const createTimeout = 30 * time.Second

const (
	errCreateTooEarly resp.Error = "TRYAGAIN the documents of a dropped index with this name are still being deleted"
	errIndexInMulti   resp.Error = "ERR with several groups, a transaction cannot change search indexes"
)

// Preparations returns what the client's node does for each data command that reads or changes definitions.
func (c *Commands) Preparations() (list []session.Preparation) {
	for _, decl := range c.shared.Machine.Specs() {
		if decl.Group != spec.Search {
			continue
		}
		p := session.Preparation{Name: decl.Name, Before: c.syncDefinitions, AtHome: c.changeAtHome}
		switch decl.Name {
		case "FT.CREATE":
			p.Before, p.AtHome = c.admit, c.createAtHome
		case "FT.ALTER":
			p.Before = c.admit
		case "FT.DROPINDEX", "FT.DROP":
			p.AtHome = c.dropAtHome
		}
		list = append(list, p)
	}
	return list
}

// syncDefinitions updates this group's copy of the definitions, because a flush of the home group drops the indexes
// without waiting for the other groups. If the home group is down, a read uses the copy, and a write fails later.
func (c *Commands) syncDefinitions(s *session.Session, _ *spec.Command, _ [][]byte) error {
	shards := s.ShardState()
	if s.Trusted() || s.InTransaction() || !shards.Sharded() || shards.IsHome() || c.shared.Home.Silence() != 0 {
		return nil
	}
	if s.FlushBatch(); c.shared.Home.TrySync(s.Context()) == nil {
		_, _ = c.shared.Replicator.FollowerBarrier(s.Context())
	}
	return nil
}

// admit refuses a new or extended index for which there is no memory.
func (c *Commands) admit(s *session.Session, decl *spec.Command, args [][]byte) error {
	if err := c.syncDefinitions(s, decl, args); err != nil || s.Trusted() {
		return err
	}
	bare, skip := decl.Bare()
	args = args[skip:]
	if !s.InTransaction() {
		s.FlushBatch() // the pipeline may have written the documents
		if decl.Name == "FT.CREATE" && !c.awaitName(s.Context(), string(args[1])) {
			return errCreateTooEarly
		}
	}
	return c.engine.Admit(s.Context(), args, func(def *schema.Definition) bool {
		return s.Account().Permissions().AllowsPrefixes(bare, args, def.Prefixes, permission.Reading)
	})
}

// awaitName waits until no unfinished drop holds the name of a new index, and reports whether the name is free.
func (c *Commands) awaitName(ctx context.Context, name string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.shared.Stopping, cancel)()
	d, taken := c.shared.Machine.Catalog().Dropping(name)
	return !taken || c.awaitDrop(ctx, d, createTimeout)
}

// changeAtHome refuses a change that a transaction would have to make in the home group.
func (c *Commands) changeAtHome(s *session.Session, _ *spec.Command, _ [][]byte) (session.Handler, error) {
	if c.shared.Home.Sharded() && s.InTransaction() {
		return nil, errIndexInMulti
	}
	return nil, nil
}

// createAtHome refuses an index outside database 0. The home group cannot, because it runs every change in that database.
func (c *Commands) createAtHome(s *session.Session, decl *spec.Command, args [][]byte) (session.Handler, error) {
	if !c.shared.Home.Sharded() || s.InTransaction() || s.DB.Load() == 0 {
		return c.changeAtHome(s, decl, args)
	}
	return func(s *session.Session, args [][]byte, _ *resp.Writer) error {
		return cmp.Or(s.AuthorizeLatest(args), error(schema.ErrOtherDatabase))
	}, nil
}
