package transport

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/cluster/secret"
)

// A rotation of the cluster secret must close the connections of anyone who has only the old secret, but closing all
// of them would fail the clients' writes in flight. So each node first vouches for the connections that it has dialed:
// it opens another one to the same address, proves the new secret there, and names the older connections by their
// bindings. The server returns the bindings that it knows, and both sides count those connections as proved.

// kindRenew is that call. Both the request and the response are a sequence of bindings.
const kindRenew Kind = 255

const bindingSize = len(secret.Binding{})

var errNoRenewal = errors.New("no cluster secret was proved")

// Renew proves the newest common secret for all outbound connections. A connection that it fails to renew is closed by
// a later CloseUnproved, and is then dialed again.
func (t *Transport) Renew(ctx context.Context) {
	byAddr := map[string][]*link{}
	for _, l := range t.links.matching(func(l *link) bool { return l.dialed != "" && l.stream != streamIntro }) {
		byAddr[l.dialed] = append(byAddr[l.dialed], l)
	}
	var wg sync.WaitGroup
	for addr, links := range byAddr {
		wg.Go(func() {
			if err := t.renewAt(ctx, addr, links); err != nil {
				t.log.Debug("cannot renew the connections to a peer", "address", addr, "error", err)
			}
		})
	}
	wg.Wait()
}

func (t *Transport) renewAt(ctx context.Context, addr string, links []*link) error {
	l, _, err := t.dialIntro(secret.Private(ctx), addr)
	if err != nil {
		return err
	}
	c, err := newCaller(l)
	if err != nil {
		return err
	}
	defer c.close()
	if l.proof().Kind != secret.ClusterSecret {
		return errNoRenewal
	}
	for part := range slices.Chunk(links, maxIntroRequest/bindingSize) {
		known, err := c.call(ctx, kindRenew, appendBindings(nil, part))
		if err != nil {
			return err
		}
		renew(part, known, l.proof())
	}
	return nil
}

func (t *Transport) handleRenew(ctx context.Context, _ Peer, bindings []byte) ([]byte, error) {
	p := ProofOf(ctx)
	if p.Kind != secret.ClusterSecret {
		return nil, errNoRenewal
	}
	inbound := t.links.matching(func(l *link) bool { return l.dialed == "" })
	return appendBindings(nil, renew(inbound, bindings, p)), nil
}

// renew gives the proof p to those of links that bindings names, and returns them.
func renew(links []*link, bindings []byte, p secret.Proof) (renewed []*link) {
	named := map[secret.Binding]bool{}
	for ; len(bindings) >= bindingSize; bindings = bindings[bindingSize:] {
		named[secret.Binding(bindings)] = true
	}
	for _, l := range links {
		if named[l.binding] {
			l.renewed.Store(&p)
			renewed = append(renewed, l)
		}
	}
	return renewed
}

func appendBindings(b []byte, links []*link) []byte {
	for _, l := range links {
		b = append(b, l.binding[:]...)
	}
	return b
}
