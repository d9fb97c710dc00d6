//go:build integration

package memory

import (
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// An argument takes ten times its size on a connection, and thirty times its size in JSON.
func TestShortArgumentsOnAFullNode(t *testing.T) {
	t.Parallel()
	const limit, clients, args = 160 * mib, 8, 120_000
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	r := &commandRun{t: t, node: node, section: section{fill: "call('SADD', 'k', m)"}, limit: limit, target: limit}
	r.refill()

	r.refused(parseCall("8x DEL $n*a"), args)
	r.refused(parseCall("8x DEL $n*a"+strings.Repeat(" ; DEL $n*a", 99)), args/100)

	var requests sync.WaitGroup
	for range clients {
		requests.Go(func() {
			res, err := http.Post("http://"+node.HTTP, "application/json", strings.NewReader(`["DEL"`+strings.Repeat(",1", args)+"]"))
			if err != nil {
				t.Error(err)
				return
			}
			defer res.Body.Close()
			if text, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK && res.StatusCode != http.StatusServiceUnavailable {
				t.Errorf("got status %d: %s", res.StatusCode, text)
			}
		})
	}
	requests.Wait()

	wantWithinLimit(t, node, limit)
	proc.Eventually(t, proc.Timeout, "a command with fewer arguments is accepted", func() error {
		_, err := node.Do(append([]any{"DEL"}, slices.Repeat([]any{"a"}, args/4)...)...)
		return err
	})
}

// A split command needs a request for each slot, which takes fifty times the size of a short key.
func TestSplitCommandsOnASmallNode(t *testing.T) {
	t.Parallel()
	const limit, keys = 100 * mib, 16_000
	clients := tier.Size(32, 64)
	node := splittingNode(t, limit)
	command := mget(keys)
	var requests sync.WaitGroup
	var served atomic.Int64
	for range clients {
		requests.Go(func() {
			client := redis.NewClient(&redis.Options{Addr: node.RESP, MaxRetries: -1, ReadTimeout: 5 * proc.Timeout}) // it may be last in line
			defer client.Close()
			for range tier.Size(1, 2) {
				values, err := client.Do(t.Context(), command...).Slice()
				if len(values) == keys {
					served.Add(1)
				} else if errors.Is(err, os.ErrDeadlineExceeded) { // TRYAGAIN and a disconnection are expected
					t.Error(err)
				}
			}
		})
	}
	requests.Wait()
	if served.Load() == 0 {
		t.Error("no command was served")
	}
	wantWithinLimit(t, node, limit)
	proc.Eventually(t, proc.Timeout, "the memory is released", func() error {
		_, err := node.Do(command...)
		return err
	})
}

func TestPipelineOfSplitCommandsDoesNotExhaustTheBudget(t *testing.T) {
	t.Parallel()
	node := splittingNode(t, 100*mib)
	for range 2 {
		pipe := node.Client().Pipeline()
		for range 2000 {
			pipe.Do(t.Context(), mget(100)...)
		}
		_, err := pipe.Exec(t.Context())
		proc.Must(t, err)
	}
}

func TestStalledSplitCommandsGiveWay(t *testing.T) {
	t.Parallel()
	node := splittingNode(t, 100*mib)
	node.MustDo("SET", "m", strings.Repeat("v", 20<<10))
	args := slices.Repeat([]string{"m"}, 400)
	for i := range 16_000 {
		args = append(args, strconv.Itoa(i))
	}
	set := func() error {
		_, err := node.Do("SET", "large", strings.Repeat("v", 3*mib))
		return err
	}
	const slowAfter = 10 * time.Second                                            // before the node disconnects a client for its memory
	for i, start := 0, time.Now(); i < 12 && time.Since(start) < slowAfter; i++ { // until the budget has been full
		proc.Must(t, respclient.Open(t, node.RESP, proc.Timeout).Send(respclient.Encode(append([]string{"MGET"}, args...)...)))
		proc.Eventually(t, proc.Timeout, "a large command is accepted", set)
	}
}

func splittingNode(t *testing.T, limit int64) *proc.Node {
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit, "--follower-mode", "forward")).Leader()
	node.MustDo("CONFIG", "SET", "cross-slot", "split")
	return node
}

// mget returns an MGET of short keys in many slots.
func mget(keys int) []any {
	command := []any{"MGET"}
	for i := range keys {
		command = append(command, i)
	}
	return command
}
