package cluster

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Sentinel client asks one node for an address, and then connects to another, where it looks
// like any client. So the node that answers tells the other one which host is about to come.

const (
	// referralLasts is how long after its question a client is expected.
	referralLasts = 3 * time.Second
	// referralWait is how long the answer to the client waits for a member that is slow.
	referralWait = 200 * time.Millisecond
	// maxReferrals is how many hosts are expected at once. Further ones count as any client.
	maxReferrals = 4096
)

// referral is a client's host, and as what a node was named to it.
type referral struct {
	Host string
	As   api.Referral
}

// referrals are the hosts to which this node was named lately.
type referrals struct {
	mu     sync.Mutex
	byHost map[string]expected // guarded by mu
}

type expected struct {
	as    api.Referral
	until time.Time
}

// Refer tells members, this one included, that they are named to a client on a host. It returns
// when they know, or after a moment.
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
			told.Go(func() { _, _ = n.trans.Call(ctx, id, kindProgress, text) }) // otherwise the client counts as any other there
		}
	}
	told.Wait()
}

// Referred says as what this node was last named to a client on a host, if that was just now.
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
