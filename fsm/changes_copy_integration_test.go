//go:build integration

package fsm

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/tests/realredis"
	"github.com/raftkv/raftkv/tests/tier"
)

// realCopy is a real server.
type realCopy struct {
	t    *testing.T
	conn *realredis.Conn
	db   int
}

func (to *realCopy) ask(db int, args [][]byte) []byte {
	if db != to.db {
		to.db = db
		to.ask(db, words("SELECT "+strconv.Itoa(db)))
	}
	reply, err := to.conn.Do(args)
	if err != nil {
		to.t.Fatalf("%.60q: %v", args, err)
	}
	return reply
}

func (to *realCopy) apply(c *backlog.Change, args [][]byte) error {
	if reply := to.ask(c.DB, args); reply[0] == '-' {
		return fmt.Errorf("%s", reply)
	}
	return nil
}

func TestEffectsMakeACopyOnRedis(t *testing.T) {
	for i, ref := range []*realredis.Reference{realredis.Former, realredis.Followed, realredis.Redis74} {
		t.Run(ref.Name, func(t *testing.T) {
			to, timed := &realCopy{t: t, conn: ref.Run(t).Client(t)}, ref == realredis.Redis74
			for seed := range effectSeeds(tier.Size(1, 5)) {
				to.ask(0, words("FLUSHALL"))
				to.ask(0, words("FUNCTION FLUSH"))
				newHistory(t, uint64(1000*(i+1))+seed, timed, map[string]bool{}).run(to, detail{fieldTimes: timed})
			}
		})
	}
}
