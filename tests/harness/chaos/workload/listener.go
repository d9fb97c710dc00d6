//go:build linux

package workload

import (
	"context"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
)

// subscriptions are what listeners ask for, in turns.
var subscriptions = []struct {
	command string
	keys    []string
}{
	{"SUBSCRIBE", []string{newsPrefix + "a", newsPrefix + "b"}},
	{"PSUBSCRIBE", []string{newsPrefix + "*"}},
	{"SSUBSCRIBE", []string{shardPrefix + "a", shardPrefix + "b"}},
}

// mostListening limits a subscription, so that there are some of every kind on every node.
const mostListening = 20 * time.Second

// listen subscribes at the node next to a place again and again, until ctx ends.
func listen(ctx context.Context, rec *Recorder, p Place, turn int) {
	id := int(rec.clients.Add(1))
	for ; ctx.Err() == nil; turn++ {
		s := subscriptions[turn%len(subscriptions)]
		mode := staying[turn%len(staying)]
		op := check.Op{Workload: check.Messages, Kind: check.Listen, Client: id, Node: p.Names[p.Own], Keys: s.keys, Arg: s.command}
		op.Forwarded = mode == Forwarded
		limited, cancel := context.WithTimeout(ctx, mostListening/2+rand.N(mostListening/2))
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
			if !open {
				op.Return = rec.History.Now()
				return unconfirmed(op)
			}
			parts := texts(f.reply)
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

// unread returns the messages that the node has sent and the client has not looked at. If the whole
// machine stood still, they may be older than the checker allows.
func unread(w *wire) (messages []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = w.send("PING") // if it fails, what has arrived is still read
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

// unconfirmed is an error if the subscription never began.
func unconfirmed(op *check.Op) error {
	if op.Ready == 0 {
		return errClosed
	}
	return nil
}

// pause waits, unless ctx ends before.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
