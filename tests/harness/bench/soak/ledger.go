//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/redis/go-redis/v9"
)

// ledger detects lost and duplicated writes in constant space. It increments counters, and knows
// the range in which each must be. An increment that failed may still be applied at any later time.
type ledger struct {
	mu           sync.Mutex
	counters     [2000]counter // guarded by mu
	acknowledged int           // guarded by mu
	violations   []error       // guarded by mu
}

// counter holds the bounds of a key's value.
type counter struct {
	seen     int64 // the highest acknowledged value
	attempts int64
}

func counterKey(i int) string { return "counter:" + strconv.Itoa(i) }

// increment increments a random counter. The client must not retry.
func (l *ledger) increment(ctx context.Context, c *redis.Client) error {
	i := rand.N(len(l.counters))
	floor := l.begin(i)
	value, err := c.Incr(ctx, counterKey(i)).Result()
	if err == nil {
		l.acknowledge(i, floor, value)
	}
	return err
}

// begin records an attempt to increment a counter, and returns the lowest valid reply.
func (l *ledger) begin(i int) (floor int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counters[i].attempts++
	return l.counters[i].seen + 1
}

// acknowledge records the reply to an increment.
func (l *ledger) acknowledge(i int, floor, value int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acknowledged++
	l.checkLocked(i, floor, value)
}

func (l *ledger) checkLocked(i int, floor, value int64) {
	c := &l.counters[i]
	switch {
	case value < floor:
		l.violations = append(l.violations, fmt.Errorf("an acknowledged write is lost: %s is %d, want at least %d", counterKey(i), value, floor))
	case value > c.attempts:
		l.violations = append(l.violations, fmt.Errorf("a write was applied twice: %s is %d after %d attempts", counterKey(i), value, c.attempts))
	}
	c.seen = max(c.seen, value)
}

// readAll checks the final value of every counter.
func (l *ledger) readAll(ctx context.Context, c *redis.Client) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	keys := make([]string, len(l.counters))
	for i := range keys {
		keys[i] = counterKey(i)
	}
	values, err := c.MGet(ctx, keys...).Result()
	for i, value := range values {
		text, _ := value.(string)
		number, _ := strconv.ParseInt(text, 10, 64) // a missing key counts as 0
		l.checkLocked(i, l.counters[i].seen, number)
	}
	return err
}

// err returns the first violation, if any.
func (l *ledger) err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.violations) == 0 {
		return nil
	}
	return l.violations[0]
}
