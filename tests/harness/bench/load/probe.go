package load

import (
	"context"
	"sync"
	"time"
)

// NewProbe returns a Probe of a node. It connects lazily and reconnects after an error.
func NewProbe(addr string) *Probe { return &Probe{addr: addr} }

// A Probe tries small writes at one node.
type Probe struct {
	addr string
	conn *Conn
}

// Write returns nil once a write is acknowledged.
func (p *Probe) Write(ctx context.Context) (err error) {
	if p.conn == nil {
		if p.conn, err = Dial(ctx, p.addr); err != nil {
			p.conn = nil
			return err
		}
	}
	conn := p.conn // the function may run after Close
	stop := context.AfterFunc(ctx, func() { conn.Deadline(time.Unix(1, 0)) })
	err = conn.Do(wordSet, []byte("probe"), []byte("1"))
	if !stop() || err != nil {
		if _, answered := err.(ReplyError); !answered {
			p.Close()
		}
	}
	return err
}

// Close closes the connection.
func (p *Probe) Close() {
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
}

// Ack is an acknowledged write of a Watch.
type Ack struct {
	Node     int
	Sent, At time.Time
}

// Watch writes to all nodes concurrently until ctx is done. Each probe writes sequentially
// and backs off briefly after a failure, so recovery is detected within one backoff.
func Watch(ctx context.Context, addrs ...string) *Acks {
	w := &Acks{changed: make(chan struct{}, 1)}
	for node, addr := range addrs {
		w.probing.Go(func() {
			p := NewProbe(addr)
			defer p.Close()
			for ctx.Err() == nil {
				sent := time.Now()
				pause := time.Millisecond
				if p.Write(ctx) == nil {
					w.add(Ack{node, sent, time.Now()})
				} else {
					pause = 2 * time.Millisecond
				}
				select {
				case <-ctx.Done():
				case <-time.After(pause):
				}
			}
		})
	}
	return w
}

// Acks holds the acknowledged writes of a Watch in arrival order.
type Acks struct {
	probing sync.WaitGroup
	changed chan struct{} // signals new acks

	mu  sync.Mutex
	all []Ack // guarded by mu
}

func (w *Acks) add(a Ack) {
	w.mu.Lock()
	w.all = append(w.all, a)
	w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// First waits for the first matching Ack.
func (w *Acks) First(ctx context.Context, fits func(Ack) bool) (Ack, error) {
	for seen := 0; ; {
		w.mu.Lock()
		fresh := w.all[seen:]
		seen = len(w.all)
		w.mu.Unlock()
		for _, a := range fresh {
			if fits(a) {
				return a, nil
			}
		}
		select {
		case <-w.changed:
		case <-ctx.Done():
			return Ack{}, ctx.Err()
		}
	}
}

// Done waits for the Watch to finish and returns all Acks.
func (w *Acks) Done() []Ack {
	w.probing.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.all
}
