//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// traffic is the soak's clients. They run at a fixed rate, and skip operations when they fall
// behind.
type traffic struct {
	addrs  []string
	keys   int
	ledger *ledger

	mu       sync.Mutex
	outcomes map[string]outcome // by operation; guarded by mu
	errors   map[string]int     // by error code; guarded by mu
}

// outcome counts the results of one kind of operation.
type outcome struct {
	ok, failed int
	last       error
}

// workers is the number of connections that run the mix.
const workers = 6

func newTraffic(addrs []string, keys int) *traffic {
	return &traffic{addrs: addrs, keys: keys, ledger: &ledger{}, outcomes: map[string]outcome{}, errors: map[string]int{}}
}

// connect returns a client that never retries.
func connect(addr string) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: addr, MaxRetries: -1, DialerRetries: 1, ReadTimeout: 30 * time.Second, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// run sends rate operations per second until ctx is done.
func (t *traffic) run(ctx context.Context, rate int) {
	var mix []operation
	for _, op := range t.operations() {
		mix = append(mix, slices.Repeat([]operation{op}, op.weight)...)
	}
	var clients sync.WaitGroup
	for i := range workers {
		clients.Go(func() { t.work(ctx, i, workers*time.Second/time.Duration(rate), mix) })
	}
	for node := range t.addrs {
		clients.Go(func() { t.work(ctx, node, 50*time.Millisecond, []operation{{name: "BLPOP", run: consume}}) })
		clients.Go(func() { t.work(ctx, node, 200*time.Millisecond, []operation{{name: "SUBSCRIBE", run: subscribe}}) })
	}
	clients.Wait()
}

// work runs a random operation in every interval. It moves to the next node after an error, and
// returns to its own node later, so the connections do not gather on the node that never fails.
func (t *traffic) work(ctx context.Context, home int, interval time.Duration, mix []operation) {
	const awayFor = 10 * time.Second
	node, moved := home, time.Now()
	client := connect(t.addrs[node%len(t.addrs)])
	defer func() { client.Close() }()
	moveTo := func(to int) {
		client.Close()
		node, moved, client = to, time.Now(), connect(t.addrs[to%len(t.addrs)])
	}
	time.Sleep(rand.N(interval))
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ; ctx.Err() == nil; <-tick.C {
		op := mix[rand.N(len(mix))]
		err := op.run(context.WithoutCancel(ctx), client)
		t.record(op.name, err)
		if err != nil {
			moveTo(node + 1)
		} else if node != home && time.Since(moved) > awayFor {
			moveTo(home)
		}
	}
}

func (t *traffic) record(name string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.outcomes[name]
	if err == nil {
		o.ok++
	} else {
		o.failed, o.last = o.failed+1, err
		code := "connection"
		if reply, ok := errors.AsType[redis.Error](err); ok {
			code, _, _ = strings.Cut(reply.Error(), " ")
		}
		t.errors[code]++
	}
	t.outcomes[name] = o
}

// report prints the totals. Failovers cause some errors, but an operation that mostly fails has not
// been tested.
func (t *traffic) report(w io.Writer) (err error) {
	const minFailures = 10
	t.mu.Lock()
	defer t.mu.Unlock()
	ok := 0
	for _, name := range slices.Sorted(maps.Keys(t.outcomes)) {
		o := t.outcomes[name]
		if ok += o.ok; o.failed > max(o.ok, minFailures) {
			err = errors.Join(err, fmt.Errorf("%s failed %d times and succeeded %d times: %w", name, o.failed, o.ok, o.last))
		}
	}
	counts := []string{fmt.Sprintf("%d succeeded", ok)}
	for _, code := range slices.Sorted(maps.Keys(t.errors)) {
		counts = append(counts, fmt.Sprintf("%d %s errors", t.errors[code], code))
	}
	fmt.Fprintf(w, "Operations: %s.\n", strings.Join(counts, ", "))
	return err
}
