//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// The goals of the "density" part.
const (
	maxVersusRedis   = 0.95
	maxVersusCounted = 1.15
)

// densityLoads lists the commands that store one item each. %k is its number, of 12 digits.
var densityLoads = []struct{ what, command string }{
	{"hash of 2 fields", "HSET key:%k" + numbered(2, " field%d value-%04[1]d")},
	{"hash of 10 fields", "HSET key:%k" + numbered(10, " field%d value-%04[1]d")},
	{"set of 5 members", "SADD key:%k" + numbered(5, " member:%d")},
	{"list of 5 elements", "RPUSH key:%k" + numbered(5, " member:%d")},
	{"sorted set of 5 members", "ZADD key:%k" + numbered(5, " %d00 member:%[1]d")},
	{"counter", "INCR key:%k"},
	{"stream entry of 2 fields", "XADD stream * sensor %k temp 21.5"},
	{"string of 64 B", "SET key:%k " + strings.Repeat("x", defaultValueSize)},
}

// numbered repeats format for the numbers below n.
func numbered(n int, format string) (text string) {
	for i := range n {
		text += fmt.Sprintf(format, i)
	}
	return text
}

// density measures the memory of small items on a new lone node. One round suffices, because memory at rest
// does not depend on the machine's speed.
func (r *runner) density(ctx context.Context) error {
	table := fmt.Sprintf("Resident memory at rest of %d items, beyond that of the empty server", r.Scale.Million)
	for _, l := range densityLoads {
		record := func(row Comparison, system string, value float64) {
			row.Table, row.What = table, l.what+", "+row.What
			r.res.record(row, system, 0, value)
		}
		var redis float64
		for _, system := range append([]string{peers.Redis8}, r.builds()...) {
			resident, counted, err := r.memoryOfItems(ctx, system, l.command)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", l.what, system, err)
			}
			if resident == 0 {
				continue
			}
			each := resident / float64(r.Scale.Million)
			r.logf("  %s, %s: %.1f bytes each", l.what, system, each)
			if record(Comparison{What: "bytes each"}, system, each); system == peers.Redis8 {
				redis = resident
				continue
			}
			if redis > 0 {
				record(Comparison{What: "relative to Redis 8.8", Goal: maxVersusRedis, Absolute: true}, system, resident/redis)
			}
			record(Comparison{What: "relative to used_memory", Goal: maxVersusCounted, Absolute: true}, system, resident/counted)
		}
	}
	return nil
}

// memoryOfItems returns the growth of a new server's resident memory, and what maxmemory counts afterwards.
// Both are 0 if the system is skipped, and positive otherwise.
func (r *runner) memoryOfItems(ctx context.Context, system, command string) (resident, counted float64, err error) {
	s, err := r.start(ctx, system, startOptions{nodes: 1})
	if err != nil || s == nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, r.discard(s)) }()
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, 0, err
	}
	empty, err := r.purgedMemory(ctx, s, addr)
	if err != nil {
		return 0, 0, err
	}
	err = load.Feed(ctx, addr, 0, func(yield func([]string) bool) {
		for i := range r.Scale.Million {
			if !yield(strings.Fields(strings.ReplaceAll(command, "%k", fmt.Sprintf("%012d", i)))) {
				return
			}
		}
	})
	for i := 0; i < 2 && err == nil; i++ { // memory is released only after the files are written
		err = r.settle(ctx, s)
	}
	if err != nil {
		return 0, 0, err
	}
	full, err := largest(s)
	if err != nil {
		return 0, 0, err
	}
	counted, err = infoNumber(ctx, addr, "memory", "used_memory")
	return float64(max(full-empty, 1)), counted, err
}

// purgedMemory returns the resident memory of an idle server. RaftKV first releases its garbage, which later data
// could otherwise reuse and so seem smaller.
func (r *runner) purgedMemory(ctx context.Context, s peers.Server, addr string) (int64, error) {
	if err := r.awaitIdle(ctx, s); err != nil {
		return 0, err
	}
	if _, ours := s.(*peers.Raft); ours {
		if _, err := peers.Do(ctx, addr, "MEMORY", "PURGE"); err != nil {
			return 0, err
		}
	}
	return largest(s)
}

func infoNumber(ctx context.Context, addr, section, field string) (float64, error) {
	reply, err := peers.Do(ctx, addr, "INFO", section)
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(fmt.Sprint(reply), field+":")
	number, _, _ := strings.Cut(rest, "\r")
	return strconv.ParseFloat(number, 64)
}
