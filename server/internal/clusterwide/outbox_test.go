package clusterwide

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
)

func TestOutbox(t *testing.T) {
	refused := errors.New("refused")
	for _, tt := range []struct {
		name    string
		queued  []byte // pushed while the first batch is in flight
		sendErr error
		want    []string
	}{
		{"batches", []byte("b"), nil, []string{"[a]", "[b c]", "[d]"}},
		{"send fails", []byte("b"), refused, []string{"[a]", refused.Error()}},
		{"overflow", make([]byte, maxQueued+1), nil, []string{"[a]", errOverflow.Error()}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got []string
			release := make(chan struct{})
			o := outbox{
				send: func(batch [][]byte) error {
					got = append(got, fmt.Sprintf("%s", batch))
					<-release
					return tt.sendErr
				},
				fail: func(err error) { got = append(got, err.Error()) },
			}
			o.Push([]byte("a"))
			synctest.Wait()
			o.Push(tt.queued)
			o.Push([]byte("c"))
			close(release)
			synctest.Wait()
			o.Push([]byte("d"))
			synctest.Wait()
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
			}
		})
	}
}
