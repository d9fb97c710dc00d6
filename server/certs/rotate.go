package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/time/rate"
)

const (
	// retryInterval is the time between attempts to verify pending certificates.
	retryInterval = 2 * time.Second
	// pendingProto is the ALPN protocol that asks a peer to use its pending certificates. Peers
	// that have none, or run an older release, ignore it.
	pendingProto = "raftkv-pending"
)

// Peers gives access to the other cluster members.
type Peers struct {
	// Host is the name or address at which peers dial this node.
	Host string
	// Probe opens a new connection to each peer with the given configuration, and returns the
	// results by node ID.
	Probe func(ctx context.Context, secure func(host string) *tls.Config) map[string]error
}

// VerifyWith enables peer verification: from now on, reloaded certificates take effect only after
// the peers accept them. The caller must run Watch.
func (s *Store) VerifyWith(p Peers) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.peers = &p
}

// Watch verifies pending certificates until ctx is done. It retries after a failure, because the
// peers' files may change too.
func (s *Store) Watch(ctx context.Context) {
	var retry <-chan time.Time
	warning := rate.Sometimes{Interval: warnInterval}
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
			retry = time.After(retryInterval)
			warning.Do(func() {
				s.log.Warn("changed certificate files failed peer verification; do not restart this node with them", "error", err)
			})
		}
	}
}

// verifyPending activates the pending certificates if the peers accept them. It releases mu while
// dialing, because the peers may be probing this node at the same time.
func (s *Store) verifyPending(ctx context.Context) error {
	s.mu.Lock()
	peers, old, next := s.peers, s.current.Load(), s.pending.Load()
	s.mu.Unlock()
	if next == nil {
		return nil
	}
	if err := peers.accept(ctx, old, next); err != nil {
		return fmt.Errorf("%w (to change the CA, first add the new one to the CA file of every node; see raftkv help renew)", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending.Load() == next {
		s.useLocked(next)
	}
	return nil
}

// accept returns nil if every peer that is reachable with the old certificates stays reachable with
// the next certificates.
func (p *Peers) accept(ctx context.Context, old, next *bundle) error {
	withNext := p.Probe(ctx, next.dialConfig)
	if len(withNext) == 0 {
		return nil
	}
	if err := next.verifyHost(p.Host); err != nil && old.verifyHost(p.Host) == nil {
		return fmt.Errorf("new certificate is not valid for this node's advertised host %s: %w", p.Host, err)
	}
	if errors.Join(slices.Collect(maps.Values(withNext))...) == nil {
		return nil
	}
	// Peers that received a new CA at the same time may be waiting for this node.
	withPending := p.Probe(ctx, func(host string) *tls.Config {
		c := next.dialConfig(host)
		c.NextProtos = []string{pendingProto}
		return c
	})
	withOld := p.Probe(ctx, old.dialConfig)
	var unverified error
	reachesMorePeers := false
	for _, id := range slices.Sorted(maps.Keys(withNext)) {
		pendingErr, probed := withPending[id]
		switch err := withNext[id]; {
		case err == nil || probed && pendingErr == nil:
			reachesMorePeers = reachesMorePeers || withOld[id] != nil
		case withOld[id] == nil:
			return fmt.Errorf("cannot reach member %s with the new certificates: %w", id, err)
		default:
			unverified = fmt.Errorf("cannot verify that member %s trusts the new CA: %w", id, err)
		}
	}
	if reachesMorePeers || safeWithoutProbe(old, next) {
		return nil
	}
	return unverified
}

// safeWithoutProbe reports whether switching to next is safe even though a peer could not be
// probed. It assumes that the peer trusts the same CA as old. If old is no longer valid, switching
// cannot make things worse.
func safeWithoutProbe(old, next *bundle) bool {
	return old.verifyBundle(old) != nil || old.verifyBundle(next) == nil && next.verifyBundle(old) == nil
}

// verifyHost returns nil if a peer dialing host would accept the certificate's name.
func (l *bundle) verifyHost(host string) error {
	if NodeOf(l.cert.Leaf) != "" {
		return nil
	}
	return l.cert.Leaf.VerifyHostname(host)
}
