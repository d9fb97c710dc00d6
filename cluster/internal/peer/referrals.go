package peer

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
)

// A Sentinel client asks one node for an address and then connects to another node, which cannot
// tell it from an ordinary client. The first node therefore sends the second a referral that names
// the client's host.

const (
	// referralTTL is how long a node remembers a referral.
	referralTTL = 3 * time.Second
	// referralTimeout limits how long a slow member can delay the reply to the client.
	referralTimeout = 200 * time.Millisecond
	// maxReferrals caps the number of remembered referrals. Clients on further hosts are treated as
	// ordinary clients.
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
	byHost map[string]pendingReferral // guarded by mu
}

type pendingReferral struct {
	as    api.Referral
	until time.Time
}

// Refer notifies the members in ids, which may include this node, that a Sentinel client on the
// given host has been given their address. It waits only briefly for their responses.
func (p *Monitor) Refer(ctx context.Context, ids []string, host string, as api.Referral) {
	r := referral{host, as}
	text, err := json.Marshal(progressRequest{Referral: &r})
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, referralTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, id := range ids {
		if id == p.State.ID {
			p.referrals.add(r, time.Now())
		} else {
			wg.Go(func() { _, _ = p.Trans.Call(ctx, id, rpc.KindProgress, text) }) // best effort
		}
	}
	wg.Wait()
}

// Referred returns the role (master or replica) in which SENTINEL recently advertised this node to
// a client on the given host.
func (p *Monitor) Referred(host string) api.Referral { return p.referrals.lookup(host, time.Now()) }

func (rs *referrals) add(r referral, now time.Time) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.byHost == nil {
		rs.byHost = make(map[string]pendingReferral)
	}
	if len(rs.byHost) >= maxReferrals {
		maps.DeleteFunc(rs.byHost, func(_ string, e pendingReferral) bool { return !now.Before(e.until) })
	}
	if _, known := rs.byHost[r.Host]; known || len(rs.byHost) < maxReferrals {
		rs.byHost[r.Host] = pendingReferral{r.As, now.Add(referralTTL)}
	}
}

func (rs *referrals) lookup(host string, now time.Time) api.Referral {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if e := rs.byHost[host]; now.Before(e.until) {
		return e.as
	}
	return api.NotReferred
}
