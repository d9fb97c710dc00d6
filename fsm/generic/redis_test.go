package generic

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// realRedis is a connection to a dedicated redis-server.
type realRedis struct {
	t    *testing.T
	conn *realredis.Conn
}

// do sends a command and returns the raw reply.
func (r *realRedis) do(args ...string) []byte {
	r.t.Helper()
	raw := make([][]byte, len(args))
	for i, a := range args {
		raw[i] = []byte(a)
	}
	reply, err := r.conn.Do(raw)
	if err != nil {
		r.t.Fatalf("%.1000q: %v", args, err)
	}
	return reply
}

// ours runs commands on a keyspace as the Machine does: it looks them up, checks the arity and
// discards partial replies on error.
type ours struct {
	table *spec.Table[command.Command]
	space *keyspace.Space
	db    int
	now   int64
	seed  uint64
	w     *resp.Writer
	// version is the cluster version.
	version uint64
	// missed is passed to the View.
	missed func(db int, key []byte)
}

func newOurs(proto int) *ours {
	return &ours{
		table: spec.NewTable(All(types.Table()), func(c *command.Command) *spec.Command { return &c.Command }),
		space: keyspace.New(types.Table().Storage(), [16]byte{1, 2, 3}),
		now:   time.Now().UnixMilli(),
		w:     resp.NewWriter(proto, nil),

		version: feature.Redis72,
	}
}

func (o *ours) do(args ...string) []byte {
	argv := make(command.Args, len(args))
	for i, a := range args {
		argv[i] = []byte(a)
	}
	o.seed++
	o.w.Reset(o.w.Proto())
	if err := o.run(argv); err != nil {
		o.w.Truncate(0)
		o.w.Error(resp.Error(err.Error()))
	}
	return bytes.Clone(o.w.Bytes())
}

func (o *ours) instant() keyspace.Instant { return keyspace.Instant{Logged: o.now, Now: o.now} }

func (o *ours) run(argv command.Args) error {
	if command.Is(argv[0], "SELECT") {
		n, err := strconv.Atoi(string(argv[1]))
		if err != nil {
			return err
		}
		o.db = n
		o.w.OK()
		return nil
	}
	c, ok := o.table.Get(argv[0])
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
	o.w.LongDoubles(o.version < feature.Redis72)
	switch {
	case c.Write != nil:
		t := o.space.Txn(o.db, o.now, o.seed)
		t.ClusterVersion = o.version
		return c.Write(t, argv, o.w)
	case c.Read != nil:
		v := o.space.View(o.db, o.instant())
		v.Seed, v.ClusterVersion, v.Missed = o.seed, o.version, o.missed
		return c.Read(v, argv, o.w)
	case c.Plain != nil:
		return c.Plain(argv, o.w)
	}
	return resp.Error("ERR no handler in test")
}
