//go:build linux

package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/harness/hashtag"
)

// Slots is the number of slots, starting at 0, that hold the workloads' keys. There are few, so that
// every move between groups affects keys that are in use.
const Slots = 8

// Tag returns the hash tag of slot n modulo Slots.
func Tag(n int) string { return hashtag.For(n % Slots) }

// chainPace is the pause between the writes of WriteChain.
const chainPace = 2 * time.Millisecond

func chainKey(n int) string { return "chain:" + Tag(n) }

// WriteChain writes 1, 2, 3 and so on to the slots in turn until ctx is done, each number only after the
// previous one was acknowledged. At any instant, the slots therefore hold consecutive numbers.
func WriteChain(ctx context.Context, rec *Recorder, p Place) {
	s := NewSession(rec, p, Plain)
	defer s.Close()
	for n := 1; ctx.Err() == nil; pause(ctx, chainPace) {
		a := s.caller.call(ctx, false, []any{"ZADD", chainKey(n), "GT", n, "last"}) // GT disarms late duplicates
		if s.note(a.err); a.err == nil {
			n++
		} else {
			pause(ctx, retryDelay)
		}
	}
}

// CheckChain returns an error unless a restored backup has the keys of WriteChain as of one instant.
func CheckChain(ask func(args ...any) (any, error)) error {
	numbers := make([]int, Slots)
	for slot := range numbers {
		reply, err := ask("ZSCORE", chainKey(slot), "last")
		if err == nil {
			numbers[slot], err = strconv.Atoi(fmt.Sprint(reply))
		}
		if err != nil && !errors.Is(err, redis.Nil) {
			return err
		}
	}
	if slices.Max(numbers)-slices.Min(numbers) >= Slots {
		return fmt.Errorf("it is not one cut: consecutive writes to the slots left %v", numbers)
	}
	return nil
}
