package ftcommands

import (
	"cmp"
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/search"
	"github.com/raftkv/raftkv/server/session"
)

// nameTimeout is how long a command waits until the documents of a dropped index that it names are deleted.
const nameTimeout = 30 * time.Second

const errIndexInMulti resp.Error = "ERR with several groups, a transaction cannot change search indexes"

// Preparations returns what the client's node does for each data command that reads or changes definitions.
func (c *Commands) Preparations() (list []session.Preparation) {
	for _, decl := range c.shared.Machine.Specs() {
		if !decl.Prepared {
			continue
		}
		p := session.Preparation{Name: decl.Name, Before: c.awaitIndexAt(1), AtHome: c.changeAtHome}
		switch ddl.PlainName(decl.Name) {
		case "FT.CREATE":
			p.Before, p.AtHome = c.admit, c.createAtHome
		case "FT.ALTER":
			p.Before = c.admit
		case "FT.DROPINDEX", "FT.DROP":
			p.Before, p.AtHome = c.beforeDrop, c.dropAtHome
		case "FT.ALIASUPDATE": // an alias may move away from an index that is being dropped
			p.Before = c.awaitIndexAt(2)
		case "FT.DICTADD", "FT.DICTDEL", "FT.DICTDUMP":
			p.Before = c.syncDefinitions
		case "FT.ALIASADD":
			p.Before = c.awaitIndexAt(1, 2)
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

// awaitIndexAt returns a preparation that updates the definitions, and waits for the drops that hold the names at the
// given positions.
func (c *Commands) awaitIndexAt(positions ...int) func(*session.Session, *spec.Command, [][]byte) error {
	return func(s *session.Session, decl *spec.Command, args [][]byte) error {
		err := c.syncDefinitions(s, decl, args)
		bare, skip := decl.Bare()
		for _, at := range positions {
			if err == nil && skip+at < len(args) && !bare.HasKeys() && !s.Trusted() && !s.InTransaction() {
				err = c.awaitName(s, args[skip+at])
			}
		}
		return err
	}
}

// beforeDrop leaves the wait for an earlier drop to dropInStrides if that runs.
func (c *Commands) beforeDrop(s *session.Session, decl *spec.Command, args [][]byte) error {
	if deletes, _ := ddl.DeletesDocuments(args); deletes && decl.Inner == nil {
		return c.syncDefinitions(s, decl, args)
	}
	return c.awaitIndexAt(1)(s, decl, args)
}

// admit refuses a new or extended index for which there is no memory.
func (c *Commands) admit(s *session.Session, decl *spec.Command, args [][]byte) error {
	if err := c.awaitIndexAt(1)(s, decl, args); err != nil || s.Trusted() {
		return err
	}
	bare, skip := decl.Bare()
	args, _ = ddl.Plain(args[skip:])
	if !s.InTransaction() {
		s.FlushBatch() // the pipeline may have written the documents
	}
	return c.engine.Admit(s.Context(), args, func(def *schema.Definition) bool {
		return s.Account().Permissions().AllowsPrefixes(bare, args, def.Prefixes, permission.Reading)
	})
}

// awaitName waits until no unfinished drop holds a name or alias.
func (c *Commands) awaitName(s *session.Session, name []byte) error {
	d, taken := findDrop(c.shared.Machine.Catalog(), name)
	if !taken {
		return nil
	}
	s.FlushBatch()
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	defer context.AfterFunc(c.shared.Stopping, cancel)()
	if !c.awaitDrop(ctx, d, nameTimeout) {
		return search.ErrDropping
	}
	return nil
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
