//go:build integration

package imports

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// writers issue 5,000 writes a second, none of which may be applied twice.
type writers struct {
	rounds atomic.Int64 // acknowledged rounds
	ended  atomic.Bool
	wg     sync.WaitGroup
}

// writesInRound is the size of a round. A round is a transaction, so a cutover rejects all or none
// of it.
const writesInRound = 25

func startWriters(t *testing.T, addr string) *writers {
	w, c := &writers{}, client(t, addr, 0)
	t.Cleanup(w.stop)
	w.wg.Go(func() {
		rnd := rand.New(rand.NewPCG(1, 2))
		for began, n := time.Now(), 0; !w.ended.Load(); n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n*writesInRound) * time.Second / 5000)))
			_, err := c.TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Incr(ctx, "rounds")
				for i := range writesInRound/3 - 1 {
					p.IncrBy(ctx, fmt.Sprint("counter", rnd.IntN(100)), int64(i))
					p.RPush(ctx, fmt.Sprint("list", i), n)
					p.HIncrBy(ctx, "hash", fmt.Sprint(rnd.IntN(1000)), 1)
				}
				p.LMove(ctx, "list0", "list1", "LEFT", "RIGHT")
				p.Incr(ctx, "sliding")
				p.Expire(ctx, "sliding", time.Hour)
				return nil
			})
			if err == nil {
				w.rounds.Add(1)
			}
		}
	})
	w.await(t, 1)
	return w
}

// await waits for the given number of additional rounds.
func (w *writers) await(t *testing.T, rounds int64) {
	goal := w.rounds.Load() + rounds
	proc.Eventually(t, timeout, "writes make progress", func() error {
		if have := w.rounds.Load(); have < goal {
			return fmt.Errorf("%d of %d rounds", have, goal)
		}
		return nil
	})
}

func (w *writers) stop() {
	w.ended.Store(true)
	w.wg.Wait()
}

// TestLiveImportThroughFaults kills nodes and the importer, and breaks the importer's connection.
// RAFTKV_IMPORT_FAULTS sets the number of faults.
func TestLiveImportThroughFaults(t *testing.T) {
	t.Parallel()
	source, c := realredis.Former.Listen(t, append(diskless, "--repl-backlog-size", "256mb")...), proc.StartCluster(t, 3)
	old, way := client(t, source.Addr, 0), newRelay(t, source.Addr)
	fill(t, old, "k:")
	w, url, began := startWriters(t, source.Addr), "redis://"+way.addr, time.Now()
	run := start(t, c.Follower(), url).awaitOutput("Following")
	faults := proc.EnvInt(t, "RAFTKV_IMPORT_FAULTS", tier.Size(4, 12))
	rnd := rand.New(rand.NewPCG(3, 4))
	for i := range faults {
		switch i % 4 {
		case 0, 1:
			victim := c.Leader()
			if i%8 == 1 {
				victim = c.Follower()
			}
			victim.Kill()
			w.await(t, 20)
			victim.Start().WaitReady(timeout)
		case 2:
			way.cut(false)
		case 3:
			if !run.running() {
				t.Fatal("import exited unexpectedly")
			}
			run.kill()
			run = start(t, c.Follower(), url).awaitOutput("Resuming from")
		}
		w.await(t, 20+rnd.Int64N(60))
	}
	last := start(t, c.Follower(), "--cut-over", url).wantExit(0)
	w.stop()
	wantSameKeys(t, c.Leader(), source.Addr)
	if got := do(t, c.Leader().Client(), "GET rounds"); got != fmt.Sprint(w.rounds.Load()) {
		t.Errorf("the cluster has %v rounds, and %d were acknowledged", got, w.rounds.Load())
	}
	if got := info(t, old, "sync_full"); got != "1" {
		t.Errorf("%s full resyncs mask errors in the replication stream", got)
	}
	t.Logf("%d faults, %d writes in %s, %s continuations; the cut-over stopped writes %s", faults, w.rounds.Load()*writesInRound,
		time.Since(began).Round(time.Second), info(t, old, "sync_partial_ok"), regexp.MustCompile(`for [0-9.]+m?s`).FindString(last.output()))
}

// The source accepts writes again if the final writes cannot be stored.
func TestCutOverAbortsWithoutCluster(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, diskless...), node(t)
	old, url := client(t, source.Addr, 0), "redis://"+source.Addr
	do(t, old, "SET k v", "ACL SETUSER default -config|set")
	start(t, n, "--cut-over", url).wantExit(1, "does not allow CONFIG SET")
	do(t, old, "SET k w", "ACL SETUSER default +config|set")

	// The pause immediately precedes the wait, so kill the node when the source sees it.
	way := newTrap(t, source.Addr, "PAUSE", func() {
		n.Kill()
		do(t, old, "SET k last")
	})
	start(t, n, "--flush", "--cut-over", "redis://"+way).wantExit(1, "aborted, and the source still accepts writes")
	do(t, old, "SET k afterwards")
	n.Start().WaitReady(timeout)
	wantError(t, client(t, n.RESP, 0), "SET k here", "READONLY")
}

// A large value arrives both in the RDB file and in the stream while leaders are killed.
// RAFTKV_IMPORT_MB sets its size.
func TestLargeValuesArriveIntact(t *testing.T) {
	t.Parallel()
	source, c := realredis.Former.Listen(t, append(diskless, "--repl-backlog-size", "256mb", "--rdbcompression", "no")...), proc.StartCluster(t, 3)
	old, size := client(t, source.Addr, 0), proc.EnvInt(t, "RAFTKV_IMPORT_MB", 40)<<20
	large := strings.Repeat("0123456789abcdef", size/16)
	proc.Must(t, old.Set(ctx, "file", large, 0).Err())
	start(t, c.Follower(), "redis://"+source.Addr).awaitOutput("Copying")
	for _, key := range []string{"file", "stream"} {
		victim := c.Leader()
		victim.Kill()
		victim.Start()
		proc.Eventually(t, 2*timeout, "value arrives", func() error {
			n, err := c.Leader().Client().StrLen(ctx, key).Result()
			if err == nil && n != int64(size) {
				if err = redis.Nil; n > 0 {
					t.Fatalf("%d of %d bytes", n, size)
				}
			}
			return err
		})
		if key == "file" {
			proc.Must(t, old.Set(ctx, "stream", large, 0).Err())
		}
	}
	wantSameKeys(t, c.Leader(), source.Addr)
}

// Source errors are printed as plain text, with any echoed password redacted.
func TestSourceErrorsAreSanitized(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, append(diskless, "--rename-command", "AUTH", "", "--repl-diskless-sync", "no")...), node(t)
	if run := start(t, n, "redis://me:secret@"+source.Addr).wantExit(1, "unknown command"); strings.Contains(run.output(), "secret") {
		t.Error("the password is shown")
	}
	replica := realredis.Former.Listen(t, "--replica-announce-ip", "\x1b[2J")
	do(t, client(t, replica.Addr, 0), "REPLICAOF "+strings.Replace(source.Addr, ":", " ", 1))
	awaitReply(t, client(t, source.Addr, 0), "INFO replication", "[2J")
	if run := start(t, n, "--cut-over", "redis://"+source.Addr).wantExit(0, "[2J"); strings.Contains(run.output(), "\x1b") {
		t.Error("an escape is shown")
	}
}
