package transport

import (
	"context"
	"net"
	"time"

	"github.com/raftkv/raftkv/cluster/secret"
)

// CallGroup calls whichever node listens at addr (host:port), in any cluster. Unlike CallAddr, it keeps the
// connection and allows large messages. The handler must be registered with HandleGroups. Errors are as for
// Call.
func (t *Transport) CallGroup(ctx context.Context, addr string, k Kind, req []byte) ([]byte, error) {
	if o := secret.OptionsOf(ctx); o != (secret.DialOptions{}) {
		l, err := t.dial(ctx, dialRequest{addr: addr, stream: streamGroup, options: o})
		if err != nil {
			return nil, err
		}
		return callOnce(ctx, l, k, req)
	}
	use := t.groupCalls.acquire(addr)
	defer t.groupCalls.release(use)
	return t.groupCalls.call(ctx, addr, k, req)
}

// HandleGroups registers a handler that only CallGroup reaches. The handler must check that the caller
// belongs to a known group.
func (t *Transport) HandleGroups(k Kind, fn Handler) {
	t.handlers[k].Store(&registration{group: true, fn: fn})
}

// OpenGroupFeed opens a feed of GroupMessages to the node with the given identity at addr (host:port). All
// errors match ErrNotSent.
func (t *Transport) OpenGroupFeed(ctx context.Context, addr string, to Identity) (*Feed, error) {
	l, err := t.dialGroup(ctx, addr, to, streamGroupFeed)
	if err != nil {
		return nil, err
	}
	return startFeed(l)
}

// OpenTunnel connects to the node with the given identity at addr (host:port), in any cluster. The caller brings its
// own protocol, and must close the connection.
func (t *Transport) OpenTunnel(ctx context.Context, addr string, to Identity) (net.Conn, error) {
	l, err := t.dialGroup(ctx, addr, to, streamTunnel)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// HandleTunnels registers the handler for the connections of OpenTunnel. It must check that the peer belongs to a
// known group. The connection is closed when serve returns. Close closes it too, and then waits for serve.
func (t *Transport) HandleTunnels(serve func(from Peer, c net.Conn)) { t.tunnels.Store(&serve) }

func (t *Transport) serveTunnel(l *link) {
	defer l.Close()
	if serve := t.tunnels.Load(); serve != nil {
		(*serve)(l.peer, l)
	}
}

func (t *Transport) dialGroup(ctx context.Context, addr string, to Identity, s stream) (*link, error) {
	l, err := t.dial(ctx, dialRequest{addr: addr, stream: s, receiver: to.ID})
	if err != nil {
		return nil, err
	}
	if l.peer.Cluster != to.Cluster {
		l.Close()
		return nil, notSent{&HandshakeError{Addr: addr, WantID: to.ID, Self: l.self, Peer: l.peer, Reason: RefusedCluster}}
	}
	return l, nil
}

// groupPool is a callPool whose peers are named by their addresses, because node IDs are unique only within
// a group. Nothing reports that an address has left the cluster, so the pool forgets the idle ones.
type groupPool struct {
	callPool
	uses map[string]*addressUse // guarded by node.mu
}

// addressUse is guarded by localNode.mu.
type addressUse struct {
	calls int         // in flight
	idle  *time.Timer // restarted when a call ends
}

func newGroupPool(t *Transport) groupPool {
	return groupPool{uses: map[string]*addressUse{}, callPool: callPool{
		node: &t.localNode, limits: &t.limits, peers: map[string]*peer{},
		resolve: func(addr string) (string, bool) { return addr, true },
		dial: func(ctx context.Context, r dialRequest) (*link, error) {
			return t.dial(ctx, dialRequest{addr: r.addr, stream: streamGroup, pooled: true})
		},
	}}
}

// acquire keeps the connection to addr in the pool until release.
func (gp *groupPool) acquire(addr string) *addressUse {
	gp.node.mu.Lock()
	defer gp.node.mu.Unlock()
	use := gp.uses[addr]
	if use == nil {
		use = &addressUse{idle: time.AfterFunc(gp.limits.groupIdle, func() { gp.forgetIfIdle(addr) })}
		gp.uses[addr] = use
	}
	use.calls++
	return use
}

func (gp *groupPool) release(use *addressUse) {
	gp.node.mu.Lock()
	defer gp.node.mu.Unlock()
	use.calls--
	use.idle.Reset(gp.limits.groupIdle)
}

func (gp *groupPool) forgetIfIdle(addr string) {
	var p *peer
	gp.node.mu.Lock()
	if use := gp.uses[addr]; use != nil && use.calls == 0 {
		p = gp.peers[addr]
		delete(gp.peers, addr)
		delete(gp.uses, addr)
	}
	gp.node.mu.Unlock()
	if p != nil {
		p.disconnect()
	}
}
