package transport

import "context"

// CallGroup calls whichever node listens at addr (host:port), in any cluster. Unlike CallAddr, it keeps the
// connection and allows large messages. The handler must be registered with HandleGroups. Errors are as for
// Call.
func (t *Transport) CallGroup(ctx context.Context, addr string, k Kind, req []byte) ([]byte, error) {
	return t.groupCalls.call(ctx, addr, k, req)
}

// HandleGroups registers a handler that only CallGroup reaches. The handler must check that the caller
// belongs to a known group.
func (t *Transport) HandleGroups(k Kind, fn Handler) {
	t.handlers[k].Store(&registration{group: true, fn: fn})
}

// newGroupPool returns a pool whose peers are named by their addresses, because node IDs are unique only
// within a group.
func newGroupPool(t *Transport) callPool {
	return callPool{
		node: &t.localNode, limits: &t.limits, peers: map[string]*peer{},
		resolve: func(addr string) (string, bool) { return addr, true },
		dial: func(ctx context.Context, r dialRequest) (*link, error) {
			return t.dial(ctx, dialRequest{addr: r.addr, stream: streamGroup})
		},
	}
}
