//go:build linux

package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

var errClosed = errors.New("the connection was closed")

const (
	// maxStaleness is the documented staleness bound of a client-side cache.
	maxStaleness = time.Second
	// silenceTimeout is how long the client waits for an unresponsive node.
	silenceTimeout = time.Second
	// pingInterval is the interval between liveness checks.
	pingInterval = 100 * time.Millisecond
)

// cacheEntry is a cached value.
type cacheEntry struct {
	value check.Value
	at    int64 // when it arrived
}

// pendingRequest is a request awaiting its reply.
type pendingRequest struct {
	key  string // "" for PING
	sent time.Time
}

// cachingClient caches the values it reads until its node invalidates them.
type cachingClient struct {
	rec     *Recorder
	id      int
	node    string
	mode    Mode
	sharded bool
	wire    *wire
	values  map[string]cacheEntry
	asked   []pendingRequest // in reply order

	// The length and end of the node's last silence.
	silence time.Duration
	spoke   time.Time
}

// runCachingClients reads through caching clients until ctx is done.
func runCachingClients(ctx context.Context, rec *Recorder, p Place, pace time.Duration) {
	id := int(rec.clients.Add(1))
	for turn := id; ctx.Err() == nil; turn++ {
		m := &cachingClient{rec: rec, id: id, node: p.Names[p.Own], mode: p.supported(localModes[turn%len(localModes)]), sharded: p.Sharded, values: map[string]cacheEntry{}}
		var err error
		if m.wire, err = openWire(ctx, p, m.mode); err == nil {
			err = m.work(ctx, pace)
			m.wire.close()
		}
		rec.note(err, p, m.mode)
		pause(ctx, pingInterval)
	}
}

// work reads random keys, from the cache if possible.
func (m *cachingClient) work(ctx context.Context, pace time.Duration) error {
	track := []string{"CLIENT", "TRACKING", "ON"}
	if rand.IntN(2) == 0 {
		track = append(track, "BCAST", "PREFIX", string(check.Cached))
	}
	greeting := [][]string{{"HELLO", "3"}, track}
	if m.mode == Follower {
		greeting = append(greeting, []string{"READONLY"})
	}
	for _, command := range greeting {
		if err := m.wire.send(command...); err != nil {
			return err
		}
		if _, err := m.wire.next(ctx); err != nil {
			return err
		}
	}
	read, ping := time.NewTicker(pace), time.NewTicker(pingInterval)
	defer read.Stop()
	defer ping.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case f, open := <-m.wire.frames:
			if !open {
				return errClosed
			}
			err = m.handle(f)
		case <-ping.C:
			err = m.ask("", "PING")
		case <-read.C:
			if err = m.drain(); err == nil {
				err = m.read(cachedKey(rand.IntN(cachedKeys)))
			}
		}
		if err != nil {
			return err
		}
		if m.silent() > silenceTimeout {
			return errClosed
		}
	}
}

func (m *cachingClient) ask(key string, command ...string) error {
	m.asked = append(m.asked, pendingRequest{key, time.Now()})
	return m.wire.send(command...)
}

// drain handles all frames received so far, so no pending invalidation is missed.
func (m *cachingClient) drain() error {
	for len(m.wire.frames) > 0 {
		if err := m.handle(<-m.wire.frames); err != nil {
			return err
		}
	}
	return nil
}

// handle processes a reply or an invalidation message.
func (m *cachingClient) handle(f frame) error {
	if f.push {
		list := f.reply.([]any) // invalidate, keys
		keys, _ := list[1].([]any)
		for _, key := range keys {
			delete(m.values, key.(string))
		}
		if keys == nil {
			clear(m.values)
		}
		return nil
	}
	if len(m.asked) == 0 {
		return errors.New("unsolicited reply")
	}
	q := m.asked[0]
	m.asked = m.asked[1:]
	if took := time.Since(q.sent); took > m.recentSilence() {
		m.silence, m.spoke = took, time.Now()
	}
	if err, refused := f.reply.(error); refused {
		if _, moved := movedTo(err); moved && m.sharded && m.mode != Forwarded {
			return nil // keep the other keys; this one will come back
		}
		return err
	}
	if q.key != "" {
		m.values[q.key] = cacheEntry{value(f.reply), m.rec.History.Now()}
	}
	return nil
}

// read reads a key, from the cache if possible.
func (m *cachingClient) read(key string) error {
	have, known := m.values[key]
	if !known {
		return m.ask(key, "GET", key)
	}
	now := m.rec.History.Now()
	m.rec.record(check.Op{
		Workload: check.Cached, Kind: check.Recall, Key: key, Client: m.id, Node: m.node, Outcome: check.OK,
		Result: have.value, Ready: have.at, TTL: maxStaleness + max(m.silent(), m.recentSilence()), Call: now, Return: now,
	})
	return nil
}

// silent returns how long the node has not answered.
func (m *cachingClient) silent() time.Duration {
	if len(m.asked) == 0 {
		return 0
	}
	return time.Since(m.asked[0].sent)
}

// recentSilence returns the length of the node's recent silence. After a stall, a node may need a
// moment to catch up on invalidations.
func (m *cachingClient) recentSilence() time.Duration {
	if time.Since(m.spoke) > maxStaleness {
		return 0
	}
	return m.silence
}
