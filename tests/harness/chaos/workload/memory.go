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
	// oldestPromised is how old the manual says that a value in a client's memory may be.
	oldestPromised = time.Second
	// ownTimeout is how long the client waits for a node that says nothing.
	ownTimeout = time.Second
	// askAgain is how often the client asks whether the node is there.
	askAgain = 100 * time.Millisecond
)

// kept is a value in the client's memory.
type kept struct {
	value check.Value
	at    int64 // when it came
}

// question is a request without a reply so far.
type question struct {
	key  string // "" for PING
	sent time.Time
}

// memory is a client that keeps what it reads, as long as its node does not say that it changed.
type memory struct {
	rec    *Recorder
	id     int
	node   string
	mode   Mode
	wire   *wire
	values map[string]kept
	asked  []question // in the order in which replies come

	// The node was silent for so long, and this ended then.
	silence time.Duration
	spoke   time.Time
}

// keepValues reads through such clients until ctx ends.
func keepValues(ctx context.Context, rec *Recorder, p Place, pace time.Duration) {
	id := int(rec.clients.Add(1))
	for turn := id; ctx.Err() == nil; turn++ {
		m := &memory{rec: rec, id: id, node: p.Names[p.Own], mode: staying[turn%len(staying)], values: map[string]kept{}}
		var err error
		if m.wire, err = openWire(ctx, p, m.mode); err == nil {
			err = m.work(ctx, pace)
			m.wire.close()
		}
		rec.note(err, p, m.mode)
		pause(ctx, askAgain)
	}
}

// work reads keys at random, from memory where it has them.
func (m *memory) work(ctx context.Context, pace time.Duration) error {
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
	read, ping := time.NewTicker(pace), time.NewTicker(askAgain)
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
			err = m.hear(f)
		case <-ping.C:
			err = m.ask("", "PING")
		case <-read.C:
			if err = m.hearAll(); err == nil {
				err = m.read(cachedKey(rand.IntN(cachedKeys)))
			}
		}
		if err != nil {
			return err
		}
		if m.silent() > ownTimeout {
			return errClosed
		}
	}
}

func (m *memory) ask(key string, command ...string) error {
	m.asked = append(m.asked, question{key, time.Now()})
	return m.wire.send(command...)
}

// hearAll takes in what has come, so that no value is older here than on the wire.
func (m *memory) hearAll() error {
	for len(m.wire.frames) > 0 {
		if err := m.hear(<-m.wire.frames); err != nil {
			return err
		}
	}
	return nil
}

// hear takes in a reply, or the message that keys have changed.
func (m *memory) hear(f frame) error {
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
		return errors.New("a reply to nothing")
	}
	q := m.asked[0]
	m.asked = m.asked[1:]
	if took := time.Since(q.sent); took > m.quietness() {
		m.silence, m.spoke = took, time.Now()
	}
	if err, refused := f.reply.(error); refused {
		return err
	}
	if q.key != "" {
		m.values[q.key] = kept{value(f.reply), m.rec.History.Now()}
	}
	return nil
}

// read reads a key, from memory if it is there.
func (m *memory) read(key string) error {
	have, known := m.values[key]
	if !known {
		return m.ask(key, "GET", key)
	}
	now := m.rec.History.Now()
	m.rec.record(check.Op{
		Workload: check.Cached, Kind: check.Recall, Key: key, Client: m.id, Node: m.node, Outcome: check.OK,
		Result: have.value, Ready: have.at, TTL: oldestPromised + max(m.silent(), m.quietness()), Call: now, Return: now,
	})
	return nil
}

// silent is how long the node has not answered.
func (m *memory) silent() time.Duration {
	if len(m.asked) == 0 {
		return 0
	}
	return time.Since(m.asked[0].sent)
}

// quietness is how long the node was silent not long ago. If it stood still, it may need a moment
// to find out what it has missed.
func (m *memory) quietness() time.Duration {
	if time.Since(m.spoke) > oldestPromised {
		return 0
	}
	return m.silence
}
