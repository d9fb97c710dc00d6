//go:build integration

package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// realCopy is a real server.
type realCopy struct {
	t    *testing.T
	conn *realredis.Conn
	db   int
	refs bool // the server has the stream commands of Redis 8.8
}

func (to *realCopy) ask(db int, args [][]byte) []byte {
	if db != to.db {
		to.db = db
		if reply := to.ask(db, words("SELECT "+strconv.Itoa(db))); reply[0] == '-' {
			to.t.Fatalf("SELECT %d: %s", db, reply)
		}
	}
	reply, err := to.conn.Do(args)
	if err != nil {
		to.t.Fatalf("%.60q: %v", args, err)
	}
	return reply
}

func (to *realCopy) apply(c *backlog.Change, args [][]byte) error {
	if !to.refs {
		if args = rdbfile.StreamEffect(args); args == nil {
			return nil
		}
	}
	if reply := to.ask(c.DB, args); reply[0] == '-' {
		return fmt.Errorf("%s", reply)
	}
	return nil
}

func TestEffectsMakeACopyOnRedis(t *testing.T) {
	for i, ref := range []*realredis.Reference{realredis.Former, realredis.Followed, realredis.Redis74, realredis.Redis8} {
		t.Run(ref.Name, func(t *testing.T) {
			server := ref.Run(t, "--databases", "128") // a generated log may raise the setting
			to := &realCopy{t: t, conn: server.Client(t), refs: ref == realredis.Redis8}
			timed := to.refs || ref == realredis.Redis74
			for seed := range effectSeeds(tier.Size(1, 5)) {
				to.ask(0, words("FLUSHALL"))
				to.ask(0, words("FUNCTION FLUSH"))
				h := newHistory(t, uint64(1000*(i+1))+seed, timed, map[string]bool{})
				h.g.specs = slices.DeleteFunc(h.g.specs, func(c *spec.Command) bool { return c.Group.Module() != "" }) // these servers have none
				h.run(to, detail{fieldTimes: timed, refs: to.refs})
			}
		})
	}
}
