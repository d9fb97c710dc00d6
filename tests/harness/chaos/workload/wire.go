//go:build linux

package workload

import (
	"cmp"
	"context"
	"fmt"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// frame is a whole message from a node.
type frame struct {
	reply any // a text, a number, a list, nil, or an error
	push  bool
}

// errorReply is an error reply from a node.
type errorReply string

func (e errorReply) Error() string { return string(e) }

// RedisError implements redis.Error.
func (e errorReply) RedisError() {}

// wire is a raw connection that can receive pushes. Unlike go-redis, it preserves the order of
// replies and messages.
type wire struct {
	conn   *respclient.Conn
	frames chan frame // closed when the connection closes
}

// openWire connects to p's node in the given mode and reads frames until close is called.
func openWire(ctx context.Context, p Place, mode Mode) (*wire, error) {
	conn, err := p.dial(ctx, p.home(mode))
	if err != nil {
		return nil, err
	}
	w := &wire{conn: respclient.New(conn, 0), frames: make(chan frame, 1000)}
	go func() {
		defer close(w.frames)
		for {
			v, err := w.conn.Receive()
			if err != nil {
				return
			}
			w.frames <- frame{reply: plain(v), push: v.Kind == resp.KindPush}
		}
	}()
	if p.Password != "" {
		if reply, _ := w.roundTrip(ctx, "AUTH", cmp.Or(p.User, "default"), p.Password); reply != "OK" {
			w.close()
			return nil, fmt.Errorf("AUTH: got %v", reply)
		}
	}
	return w, nil
}

// close ends the connection and drops what has not been read.
func (w *wire) close() {
	w.conn.Close()
	for range w.frames {
	}
}

func (w *wire) send(args ...string) error { return w.conn.Send(respclient.Encode(args...)) }

// plain converts a value to the types that go-redis returns in RESP2.
func plain(v resp.Value) any {
	switch v.Kind {
	case resp.KindNull:
		return nil
	case resp.KindError, resp.KindBulkError:
		return errorReply(v.Text())
	case resp.KindInt, resp.KindBool:
		return v.Int
	case resp.KindArray, resp.KindMap, resp.KindSet, resp.KindPush:
		list := make([]any, len(v.Elems))
		for i, e := range v.Elems {
			list[i] = plain(e)
		}
		return list
	}
	return v.Text()
}
