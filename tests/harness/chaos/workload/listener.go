//go:build linux

package workload

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// subscriptions are used round-robin by listeners.
var subscriptions = []struct {
	command string
	keys    []string
}{
	{"SUBSCRIBE", []string{newsPrefix + "a", newsPrefix + "b"}},
	{"PSUBSCRIBE", []string{newsPrefix + "*"}},
	{"SSUBSCRIBE", []string{shardPrefix + "a", shardPrefix + "b"}},
}

// maxSubscriptionTime bounds a subscription, so every node sees every kind.
const maxSubscriptionTime = 20 * time.Second

// listen repeatedly subscribes at p's node until ctx is done.
func listen(ctx context.Context, rec *Recorder, p Place, turn int) {
	id := int(rec.clients.Add(1))
	for ; ctx.Err() == nil; turn++ {
		s := subscriptions[turn%len(subscriptions)]
		mode := p.supported(localModes[turn%len(localModes)])
		op := check.Op{Workload: check.Messages, Kind: check.Listen, Client: id, Node: p.Names[p.Own], Keys: s.keys, Arg: s.command}
		op.Forwarded = mode == Forwarded
		limited, cancel := context.WithTimeout(ctx, maxSubscriptionTime/2+rand.N(maxSubscriptionTime/2))
		w, err := openWire(limited, p, mode)
		if err == nil {
			err = receive(limited, rec, w, &op)
			w.close()
		}
		if err != nil {
			rec.note(err, p, mode)
			pause(ctx, 100*time.Millisecond)
		} else {
			op.Outcome = check.OK
			rec.record(op)
		}
		cancel()
	}
}

// receive subscribes and adds each message to the operation, until the connection or ctx ends.
// It returns an error if the subscription was not confirmed.
func receive(ctx context.Context, rec *Recorder, w *wire, op *check.Op) error {
	if rand.N(2) == 0 { // the others speak RESP2
		if err := w.send("HELLO", "3"); err != nil {
			return err
		}
		if _, err := w.next(ctx); err != nil {
			return err
		}
	}
	op.Call = rec.History.Now()
	if err := w.send(append([]string{op.Arg}, op.Keys...)...); err != nil {
		return err
	}
	op.Result.List = []string{}
	for confirmed := 0; ; {
		select {
		case <-ctx.Done():
			op.Return = rec.History.Now()
			op.Result.List = append(op.Result.List, unread(w)...)
			return unconfirmed(op)
		case f, open := <-w.frames:
			parts := texts(f.reply)
			if !open || parts[0] == "sunsubscribe" { // the latter if the slot has moved
				op.Return = rec.History.Now()
				return unconfirmed(op)
			}
			if err, refused := f.reply.(error); refused {
				return err
			}
			if strings.HasSuffix(parts[0], "message") {
				op.Result.List = append(op.Result.List, parts[len(parts)-1])
			} else if confirmed++; confirmed == len(op.Keys) {
				op.Ready = rec.History.Now()
			}
		}
	}
}

// unread returns the messages that the node has sent but the client has not yet read. After a
// machine-wide stall they may be older than the checker allows.
func unread(w *wire) (messages []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = w.send("PING") // on failure, still read what has arrived
	for {
		select {
		case f := <-w.frames:
			parts := texts(f.reply)
			if len(parts) == 0 || !strings.HasSuffix(parts[0], "message") {
				return messages
			}
			messages = append(messages, parts[len(parts)-1])
		case <-ctx.Done():
			return messages
		}
	}
}

// unconfirmed returns an error if the subscription never began.
func unconfirmed(op *check.Op) error {
	if op.Ready == 0 {
		return errClosed
	}
	return nil
}

// pause sleeps for d or until ctx is done.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
