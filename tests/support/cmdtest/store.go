// Package cmdtest runs the handlers of data commands on a bare keyspace, and helps to compare their replies with those
// of a real Redis. It has no log, transactions or scripts; package peer provides a whole Machine.
package cmdtest

import (
	"bytes"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// A Store runs commands on a keyspace as the Machine does: it looks them up, checks the arity and
// discards partial replies on error.
type Store struct {
	Table *spec.Table[command.Command]
	Space *keyspace.Space
	db    int
	Now   int64 // the clock, in Unix milliseconds
	seed  uint64
	Out   *resp.Writer // holds the latest reply; nil discards replies, as on a follower
	// Version is the cluster version.
	Version uint64
	// Missed is passed to the View.
	Missed func(db int, key []byte)
}

// NewStore returns an empty Store that replies in the given protocol, at the cluster version feature.Redis72.
func NewStore(proto int) *Store {
	return &Store{
		Table: spec.NewTable(generic.All(types.Table()), func(c *command.Command) *spec.Command { return &c.Command }),
		Space: keyspace.New(types.Table().Storage(), [16]byte{1, 2, 3}),
		Now:   time.Now().UnixMilli(),
		Out:   resp.NewWriter(proto, nil),

		Version: feature.Redis72,
	}
}

// Do runs a command and returns the raw reply, which may be an error.
func (s *Store) Do(args ...string) []byte {
	argv := make(command.Args, len(args))
	for i, a := range args {
		argv[i] = []byte(a)
	}
	s.seed++
	s.Out.Reset(s.Out.Proto())
	if err := s.Run(argv); err != nil {
		s.Out.Truncate(0)
		s.Out.Error(resp.Error(err.Error()))
	}
	return bytes.Clone(s.Out.Bytes())
}

// Instant returns Now as the time of a view.
func (s *Store) Instant() keyspace.Instant { return keyspace.Instant{Logged: s.Now, Now: s.Now} }

// Run runs a command and appends its reply to Out. It returns an error instead of writing it.
func (s *Store) Run(argv command.Args) error {
	if command.Is(argv[0], "SELECT") {
		n, err := strconv.Atoi(string(argv[1]))
		if err != nil {
			return err
		}
		s.db = n
		s.Out.OK()
		return nil
	}
	c, ok := s.Table.Get(argv[0])
	if !ok {
		return resp.Error("ERR unknown command in test: " + string(argv[0]))
	}
	for i := range c.Sub {
		if len(argv) > 1 && command.Is(argv[1], c.Sub[i].Name) {
			c = &c.Sub[i]
			break
		}
	}
	if !c.Accepts(len(argv)) {
		return resp.WrongArity(c.FullName())
	}
	s.Out.LongDoubles(s.Version < feature.Redis72)
	switch {
	case c.Write != nil:
		t := s.Space.Txn(s.db, s.Now, s.seed)
		t.ClusterVersion = s.Version
		return c.Write(t, argv, s.Out)
	case c.Read != nil:
		v := s.Space.View(s.db, s.Instant())
		v.Seed, v.ClusterVersion, v.Missed = s.seed, s.Version, s.Missed
		return c.Read(v, argv, s.Out)
	case c.Plain != nil:
		return c.Plain(argv, s.Out)
	}
	return resp.Error("ERR no handler in test")
}
