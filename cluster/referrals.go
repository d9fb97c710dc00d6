package cluster

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Sentinel client asks one node for an address and then connects to another, where it looks like
// any other client. So the first node tells the second which client host to expect.

const (
	// referralTTL is how long a referred client is expected.
	referralLasts = 3 * time.Second
	// referralTimeout limits how long a slow member can delay the reply to the client.
	referralWait = 200 * time.Millisecond
	// maxReferrals caps the expected hosts. Further hosts are treated as ordinary clients.
	maxReferrals = 4096
)

// referral is a client host and the role in which a node was advertised to it.
type referral struct {
	Host string
	As   api.Referral
}

// referrals holds the hosts recently referred to this node.
type referrals struct {
	mu     sync.Mutex
	byHost map[string]expected // guarded by mu
}

type expected struct {
	as    api.Referral
	until time.Time
}

// refer notifies the members in ids, which may include this node, that a client on host was
// referred to them. It waits only briefly for them.
func (n *Node) Refer(ctx context.Context, ids []string, host string, as api.Referral) {
	r := referral{host, as}
	text, err := json.Marshal(question{Referral: &r})
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, referralWait)
	defer cancel()
	var told sync.WaitGroup
	for _, id := range ids {
		if id == n.cfg.NodeID {
			n.peers.referrals.add(r, time.Now())
		} else {
			told.Go(func() { _, _ = n.trans.Call(ctx, id, kindProgress, text) }) // best effort
		}
	}
	told.Wait()
}

// referred returns the role in which this node was recently advertised to a client on host.
func (n *Node) Referred(host string) api.Referral { return n.peers.referrals.of(host, time.Now()) }

func (rs *referrals) add(r referral, now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byHost == nil {
		rs.byHost = make(map[string]expected)
	}
	if len(rs.byHost) >= maxReferrals {
		maps.DeleteFunc(rs.byHost, func(_ string, e expected) bool { return !now.Before(e.until) })
	}
	if _, known := rs.byHost[r.Host]; known || len(rs.byHost) < maxReferrals {
		rs.byHost[r.Host] = expected{r.As, now.Add(referralLasts)}
	}
}

func (rs *referrals) of(host string, now time.Time) api.Referral {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if e := rs.byHost[host]; now.Before(e.until) {
		return e.as
	}
	return api.NotReferred
}
