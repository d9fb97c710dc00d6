package gather

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
)

const (
	settleTimeout = 5 * time.Second
	maxBackoff    = 100 * time.Millisecond
)

// These errors make Repeat try again.
var (
	errUncovered = errors.New("the groups' parts omit or repeat a slot")
	// ErrOutdated means that the groups disagree on something other than slot ownership, so pausing slot moves
	// (HoldMoves) would not help.
	ErrOutdated = errors.New("a group is outdated")
)

// A RetryPolicy limits Repeat. Its durations count from the first miss, which is an attempt whose answers do not fit
// together.
type RetryPolicy struct {
	Timeout   time.Duration
	HoldAfter time.Duration // after this time, Repeat calls HoldMoves whenever slots are omitted or repeated
	HoldMoves func(api.HoldKind)
	Err       error // returned after Timeout
}

// QueryPolicy returns the policy of a query. HoldMoves pauses slot moves for seconds, so the policy uses it only as a
// last resort.
func QueryPolicy(groups api.Groups, err error) RetryPolicy {
	return RetryPolicy{Timeout: settleTimeout, HoldAfter: settleTimeout / 2, HoldMoves: groups.HoldMoves, Err: err}
}

// Repeat calls ask until the groups' answers fit together. If they do not, ask must return the result of Check, or
// ErrOutdated. Repeat returns any other error at once, including a group's failure that Check passes on.
func Repeat[T any](ctx context.Context, p RetryPolicy, ask func() (T, error)) (none T, _ error) {
	var firstMiss time.Time
	for backoff := time.Millisecond; ; backoff = min(2*backoff, maxBackoff) {
		result, err := ask()
		if !errors.Is(err, errUncovered) && !errors.Is(err, ErrOutdated) {
			return result, err
		}
		firstMiss = cmp.Or(firstMiss, time.Now())
		if waited := time.Since(firstMiss); waited > p.Timeout {
			return none, p.Err
		} else if waited >= p.HoldAfter && errors.Is(err, errUncovered) {
			p.HoldMoves(api.CountHold)
		}
		if !sleep.For(ctx, backoff) {
			return none, ctx.Err()
		}
	}
}

// Check returns nil if slots, the ranges that the groups answered for, cover every slot exactly once. It then ignores
// failure, the error of a group that did not answer, because a group without slots need not be up. Otherwise it returns
// failure or, if that is nil, an error that makes Repeat try again.
func Check(slots []shard.Range, failure error) error {
	if shard.CoverOnce(slots) {
		return nil
	}
	return cmp.Or(failure, errUncovered)
}

// Each calls ask for all groups concurrently. It returns the responses in the order of the groups, and the first error.
func Each[A any](state *shard.State, ask func(group string) (A, error)) (responses []A, failure error) {
	responses, errs := make([]A, len(state.Groups)), make([]error, len(state.Groups))
	var wg sync.WaitGroup
	for i, group := range state.Groups {
		wg.Go(func() { responses[i], errs[i] = ask(group.Name) })
	}
	wg.Wait()
	return responses, cmp.Or(errs...)
}

// RetryUnknown calls read, and once more if its outcome is unknown, because the group's leader may have failed.
func RetryUnknown[A any](ctx context.Context, read func() (A, error)) (A, error) {
	response, err := read()
	if errors.Is(err, api.ErrUnknownOutcome) && ctx.Err() == nil {
		return read()
	}
	return response, err
}
