//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// imports measures the import of an RDB file, and the restart of a follower that has all of it to replay.
func (r *runner) imports(ctx context.Context) error {
	if err := r.writeDump(ctx); err != nil {
		return err
	}
	defer os.Remove(r.dumpFile())
	columns := slices.Concat([]string{peers.RedisAlways}, r.builds(), []string{peers.Redis8})
	for round := range r.turns {
		for _, column := range inTurn(columns, round) {
			t := &bulkTurn{runner: r, column: column, round: round}
			if t.attempt(ctx, t.importFile); ctx.Err() != nil {
				return ctx.Err()
			}
		}
	}
	return nil
}

func (r *runner) dumpFile() string { return filepath.Join(r.Work, "dump.rdb") }

// writeDump makes Redis 7.0 write the file that all systems load.
func (r *runner) writeDump(ctx context.Context) (err error) {
	dir, err := r.dir()
	if err != nil {
		return err
	}
	redis, err := peers.StartRedis(ctx, peers.RedisEverysec, peers.Options{Dir: dir})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.discard(redis)) }()
	addr, _ := redis.Addr(ctx) // never fails
	if _, err := peers.Do(ctx, addr, "CONFIG", "SET", "appendonly", "no"); err != nil {
		return err
	}
	if err := load.Stream(ctx, addr, load.Keyspace{Keys: r.Scale.Bulk, Size: bulkValueSize}); err != nil {
		return err
	}
	return redis.Save(ctx, r.dumpFile())
}

func (t *bulkTurn) importFile(ctx context.Context) error {
	return t.onNewServer(ctx, func(ctx context.Context) error {
		start := time.Now()
		if err := t.loadFile(ctx); err != nil {
			return fmt.Errorf("import: %w", err)
		}
		took := time.Since(start)
		keys, err := peers.Do(ctx, t.addr, "DBSIZE")
		if n, _ := keys.(int64); n < int64(t.Scale.Bulk) {
			return errors.Join(fmt.Errorf("%v keys after the import", keys), err)
		}
		t.record(importTime, took.Seconds())
		if t.raft == nil {
			t.record(importRestart, took.Seconds())
		}
		return t.restartEarly(ctx, importRestart)
	})
}

// loadFile imports the file into RaftKV, or restarts Redis from it.
func (t *bulkTurn) loadFile(ctx context.Context) error {
	if redis, ok := t.server.(*peers.Redis); ok {
		if err := redis.RestartFrom(t.dumpFile()); err != nil {
			return err
		}
		return redis.AwaitKey(ctx, 0, t.lastKey())
	}
	if out, err := exec.CommandContext(ctx, t.binary(t.column), "import", "--node", t.addr, t.dumpFile()).CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}
