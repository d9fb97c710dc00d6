package forward

import (
	"encoding/binary"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/wire"
)

// This file passes leases from a follower to the leader. The follower's own clients share the lease with ID 0. A write
// that the follower relays for another node already has a lease, and is sent with that lease's ID.

// appendLeasesLocked appends the part of codeLeased that precedes the inner message.
func (l *link) appendLeasesLocked(b []byte, code uint8, groups []*group) []byte {
	now := lease.Now()
	b = binary.AppendUvarint(l.appendDeadlineLocked(append(b, code), nil, now), uint64(len(groups)))
	for _, g := range groups {
		if b = binary.AppendUvarint(b, g.lease.ID()); g.lease != nil {
			b = l.appendDeadlineLocked(b, g.lease, now)
		}
	}
	return b
}

func (l *link) appendDeadlineLocked(b []byte, upstream *lease.Lease, now lease.Time) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(l.grantor.Grant(upstream, now)))
	l.granted = max(l.granted, l.grantor.Granted())
	return b
}

// renewInterval returns the time between two calls of renew.
func (l *link) renewInterval() time.Duration {
	if l.numSent.Load() > 0 {
		return lease.RenewInterval
	}
	return lease.IdleInterval
}

// renew extends the leases of all sent proposals. The leader answers with a reading of its clock (codeStamp).
func (l *link) renew() error {
	l.mu.Lock()
	now := lease.Now()
	if l.closed || l.grantor == nil || !l.grantor.Ask(now) {
		l.mu.Unlock()
		return nil
	}
	l.body = l.appendDeadlineLocked(l.body[:0], nil, now)
	for upstream := range l.leases {
		if upstream.State(now) != lease.Expired {
			l.body = l.appendDeadlineLocked(binary.AppendUvarint(l.body, upstream.ID()), upstream, now)
		}
	}
	l.mu.Unlock()
	return l.feed.Send(codeRenew, l.body)
}

// countLeaseLocked updates the number of sent groups under g's lease. n is 1 when g is sent, and -1 when g is no longer
// in flight.
func (f *Follower) countLeaseLocked(g *group, n int) {
	if g.lease == nil {
		return
	}
	if f.leases[g.lease] += n; f.leases[g.lease] == 0 {
		delete(f.leases, g.lease)
	}
}

// giveUpLocked fails sent proposals that the leader may still log. It closes the link, so that their leases are no
// longer renewed, and fails the proposals once the leases have expired. If the leases have expired already, it returns
// the proposals for the caller to fail.
func (f *Follower) giveUpLocked(failed failures) failures {
	if len(failed) == 0 {
		return nil
	}
	if f.link != nil {
		f.link.closed = true
		f.link.close()
	}
	wait := lease.Until(f.granted)
	if wait <= 0 {
		return failed
	}
	f.expiring.Add(1)
	time.AfterFunc(wait, func() {
		defer f.expiring.Done()
		failed.notify()
	})
	return nil
}

// handleLeased processes codeLeased.
func (sess *session) handleLeased(body []byte) error {
	r := wire.NewCursor(body)
	inner, deadline := r.Uvarint(), lease.Time(r.Uint64())
	sess.own.Extend(deadline)
	leases := make([]*lease.Lease, r.Count())
	for i := range leases {
		leases[i] = sess.own
		if id := r.Uvarint(); id != 0 {
			leases[i] = sess.extend(id, lease.Time(r.Uint64()))
		}
	}
	if r.Err() != nil {
		return errMalformed
	}
	if deadline <= lease.Now() {
		sess.send(codeLate, 0)
	}
	return sess.handleProposals(uint8(inner), leases, r.Rest())
}

// handleRenew processes codeRenew.
func (sess *session) handleRenew(body []byte) error {
	r := wire.NewCursor(body)
	sess.own.Extend(lease.Time(r.Uint64()))
	renewed := make(map[uint64]bool, len(sess.relayed))
	for r.Len() > 0 {
		id := r.Uvarint()
		sess.extend(id, lease.Time(r.Uint64()))
		renewed[id] = true
	}
	if r.Err() != nil {
		return errMalformed
	}
	sess.sealExcept(renewed)
	sess.send(codeStamp, uint64(lease.Now()))
	return nil
}

func (sess *session) extend(id uint64, deadline lease.Time) *lease.Lease {
	l := sess.relayed[id]
	if l == nil {
		l = lease.New()
		sess.relayed[id] = l
	}
	l.Extend(deadline)
	return l
}

func (sess *session) sealExcept(ids map[uint64]bool) {
	for id, l := range sess.relayed {
		if !ids[id] {
			l.Seal()
			delete(sess.relayed, id)
		}
	}
}

// setLeases puts each group under its lease. leases is nil if the message came from an older follower.
func setLeases(groups [][]api.Proposal, leases []*lease.Lease) error {
	if leases != nil && len(leases) != len(groups) {
		return errMalformed
	}
	for i, l := range leases {
		for j := range groups[i] {
			groups[i][j].Lease = l
		}
	}
	return nil
}
