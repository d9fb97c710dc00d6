package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// retryEvery is the time between two attempts to verify pending certificates.
	retryEvery = 2 * time.Second
	// pendingProto is the ALPN name with which a node asks a peer to use its pending certificates.
	// A peer that has none, or runs an older release, ignores it.
	pendingProto = "raftkv-pending"
)

// Peers are the other members of a node's cluster.
type Peers struct {
	// Host is the name or address at which they dial this node.
	Host string
	// Probe opens a new connection to each of them with the given configuration, and returns the
	// results by node id.
	Probe func(ctx context.Context, secure func(host string) *tls.Config) map[string]error
}

// VerifyWith keeps changed files pending from now on, until the peers accept them. The caller must
// run Watch.
func (s *Store) VerifyWith(p Peers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = &p
}

// Watch verifies pending certificates until ctx ends. It keeps trying, because the peers' files may
// change too.
func (s *Store) Watch(ctx context.Context) {
	var retry <-chan time.Time
	var warned sparing
	for {
		select {
		case <-s.changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
		retry = nil
		s.get() // the files may have changed again
		if err := s.verifyPending(ctx); err != nil && ctx.Err() == nil {
			retry = time.After(retryEvery)
			if warned.may() {
				s.log.Warn("the changed certificate files are not in use yet; do not restart this node with them", "error", err)
			}
		}
	}
}

// verifyPending puts the pending certificates into use if the peers accept them. It does not hold
// mu while it connects, because the peers may be connecting to this node for the same purpose.
func (s *Store) verifyPending(ctx context.Context) error {
	s.mu.Lock()
	peers, old, next := s.peers, s.current.Load(), s.pending.Load()
	s.mu.Unlock()
	if next == nil {
		return nil
	}
	if err := peers.accept(ctx, old, next); err != nil {
		return fmt.Errorf("%w (to change the CA, first add the new one to the CA file of every node; see raftkv help operating)", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending.Load() == next {
		s.useLocked(next)
	}
	return nil
}

// accept returns nil if replacing old by next costs no connection to a peer.
func (p *Peers) accept(ctx context.Context, old, next *loaded) error {
	withNext := p.Probe(ctx, next.dialConfig)
	if len(withNext) == 0 {
		return nil
	}
	if err := next.verifyHost(p.Host); err != nil && old.verifyHost(p.Host) == nil {
		return fmt.Errorf("the other members dial this node at %s: %w", p.Host, err)
	}
	if errors.Join(slices.Collect(maps.Values(withNext))...) == nil {
		return nil
	}
	// Peers that got a new CA at the same time are waiting for this node in turn.
	withPending := p.Probe(ctx, func(host string) *tls.Config {
		c := next.dialConfig(host)
		c.NextProtos = []string{pendingProto}
		return c
	})
	withOld := p.Probe(ctx, old.dialConfig)
	var unverified error
	gains := false
	for _, id := range slices.Sorted(maps.Keys(withNext)) {
		pendingErr, probed := withPending[id]
		switch err := withNext[id]; {
		case err == nil || probed && pendingErr == nil:
			gains = gains || withOld[id] != nil
		case withOld[id] == nil:
			return fmt.Errorf("member %s cannot be reached with them: %w", id, err)
		default:
			unverified = fmt.Errorf("they change the CA, and member %s cannot confirm that it trusts it: %w", id, err)
		}
	}
	if gains || replaces(old, next) {
		return nil
	}
	return unverified
}

// replaces reports whether next is safe for a peer that cannot be asked. Such a peer presumably
// trusts what old trusts and has a certificate of the same CA. If old has expired, there is nothing
// to lose.
func replaces(old, next *loaded) bool {
	return old.verifyOwn(old) != nil || old.verifyOwn(next) == nil && next.verifyOwn(old) == nil
}

// verifyHost returns nil if a peer that dials host would accept the name in the certificate.
func (l *loaded) verifyHost(host string) error {
	if NodeOf(l.cert.Leaf) != "" {
		return nil
	}
	return l.cert.Leaf.VerifyHostname(host)
}
