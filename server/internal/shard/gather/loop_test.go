package gather

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

func TestRepeat(t *testing.T) {
	const never, forever = time.Duration(-1), time.Hour
	errDown, errGaveUp := errors.New("down"), errors.New("gave up")
	all, some := []shard.Range{shard.All()}, []shard.Range{{First: 0, Last: 9}}
	for name, tt := range map[string]struct {
		err       error         // of each attempt,
		until     time.Duration // until this time has passed
		holdAfter time.Duration
		canceled  bool
		want      error
		wantHold  time.Duration // the time of the first hold
	}{
		"an empty group is down":     {err: Check(all, errDown), until: forever, wantHold: never},
		"a group with slots is down": {err: Check(some, errDown), until: forever, want: errDown, wantHold: never},
		"a short move":               {err: Check(some, nil), until: time.Second, holdAfter: 2 * time.Second, wantHold: never},
		"a hold at the first miss":   {err: Check(some, nil), until: time.Second},
		"endless moves":              {err: Check(some, nil), until: forever, holdAfter: 2 * time.Second, want: errGaveUp, wantHold: 2 * time.Second},
		"an outdated group":          {err: ErrOutdated, until: forever, want: errGaveUp, wantHold: never},
		"canceled":                   {err: ErrOutdated, until: forever, canceled: true, want: context.Canceled, wantHold: never},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if tt.canceled {
				cancel()
			}
			start, hold := time.Now(), never
			policy := RetryPolicy{Timeout: settleTimeout, HoldAfter: tt.holdAfter, Err: errGaveUp, HoldMoves: func(api.HoldKind) {
				if hold == never {
					hold = time.Since(start).Truncate(maxBackoff)
				}
			}}
			_, err := Repeat(ctx, policy, func() (struct{}, error) {
				if time.Since(start) < tt.until {
					return struct{}{}, tt.err
				}
				return struct{}{}, nil
			})
			if !errors.Is(err, tt.want) || hold != tt.wantHold {
				t.Errorf("%s: got %v and a hold at %v, want %v and %v", name, err, hold, tt.want, tt.wantHold)
			}
		})
	}
}
