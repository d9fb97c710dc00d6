package commands

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/session"
)

// A peer connection can recover without a change notification, so the node also polls while there
// is no leader or a member is down.
const (
	leaderlessPollInterval = 20 * time.Millisecond
	downPollInterval       = 250 * time.Millisecond
)

// PublishSentinelEvents publishes Sentinel events to local subscribers until the server stops. It
// is idle while the leader and membership are stable.
func (srv *Server) PublishSentinelEvents(sh *session.Shared) {
	var inside, outside clusterView
	for {
		changed := srv.inspector.Changed()
		leader, self, known := sh.Replicator.Leader()
		sh.ObserveLeader(self, known)
		if known {
			srv.leader.record(leader, self)
		}
		members := sh.Replicator.Members()
		if known && leader.ID != inside.master.id {
			now := sh.Now()
			srv.leaderChangedAt.Store(&now)
		}
		for _, v := range []*clusterView{&inside, &outside} {
			next := v.next(members, leader.ID, v == &outside)
			if sh.PubSub.Clients() > 0 {
				for _, e := range v.eventsTo(&next, srv.SentinelName) {
					sh.PubSub.Announce(e.channel, e.message, v == &outside)
				}
			}
			*v = next
		}
		var poll <-chan time.Time
		switch {
		case !known:
			poll = time.After(leaderlessPollInterval)
		case slices.ContainsFunc(members, func(m api.MemberStatus) bool { return isDown(&m) }):
			poll = time.After(downPollInterval)
		}
		select {
		case <-changed:
		case <-poll:
		case <-sh.Stopping.Done():
			return
		}
	}
}

// clusterView is the cluster state last announced to subscribers. Internal and external clients use
// different addresses, so each group has its own view.
type clusterView struct {
	master   viewMember // the latest leader; zero until one is known
	replicas []viewMember
}

// viewMember is a member as it appears in a clusterView.
type viewMember struct {
	id, host string
	port     int
	down     bool
}

// next returns the view that follows v, given the current members. During an election, leader is ""
// and the previous leader remains master.
func (v *clusterView) next(members []api.MemberStatus, leader string, outside bool) clusterView {
	var all []viewMember
	for i := range members {
		if host, port := dataEndpoint(&members[i], outside); port != 0 && !members[i].Distant {
			all = append(all, viewMember{members[i].ID, host, port, isDown(&members[i])})
		}
	}
	next := clusterView{master: v.master}
	next.master.down = true // overwritten below if it is still a member
	if slices.ContainsFunc(all, func(m viewMember) bool { return m.id == leader }) {
		next.master.id = leader
	}
	for _, m := range all {
		if m.id == next.master.id {
			next.master = m
		} else {
			next.replicas = append(next.replicas, m)
		}
	}
	return next
}

// sentinelEvent is a Sentinel pub/sub message. See redis/src/sentinel.c:sentinelEvent.
type sentinelEvent struct{ channel, message string }

// eventsTo returns the Sentinel events that describe the change from v to next. Like Sentinel, it
// announces all replicas again after a failover. A removed member is reported as down.
func (v *clusterView) eventsTo(next *clusterView, name string) (events []sentinelEvent) {
	from, to := v.master, next.master
	if to.id == "" {
		return nil
	}
	if from.id == "" { // always announce the first master: a subscriber coming from another node may have cached a different one
		from = to
		from.down = false
	}
	master := func(m viewMember) string { return fmt.Sprintf("%s %s %d", name, m.host, m.port) }
	replica := func(channel string, m viewMember) {
		events = append(events, sentinelEvent{channel, fmt.Sprintf("slave %s %s %d @ %s", net.JoinHostPort(m.host, strconv.Itoa(m.port)), m.host, m.port, master(to))})
	}
	before := v.replicas
	switch {
	case v.master.id == "" || !from.sameAddress(to):
		if !from.down && slices.ContainsFunc(next.replicas, func(m viewMember) bool { return m.id == from.id && m.down }) {
			events = append(events, sentinelEvent{"+sdown", "master " + master(from)})
		}
		events = append(events, sentinelEvent{"+switch-master", fmt.Sprintf("%s %s %d", master(from), to.host, to.port)})
		before = nil
	case from.down != to.down:
		events = append(events, sentinelEvent{sdown(to.down), "master " + master(to)})
	}
	for _, m := range next.replicas {
		at := slices.IndexFunc(before, m.sameAddress)
		if at < 0 {
			replica("+slave", m)
		}
		if was := at >= 0 && before[at].down; was != m.down {
			replica(sdown(m.down), m)
		}
	}
	for _, m := range before {
		if !m.down && !slices.ContainsFunc(next.replicas, m.sameAddress) {
			replica("+sdown", m)
		}
	}
	return events
}

func (m viewMember) sameAddress(other viewMember) bool {
	return m.host == other.host && m.port == other.port
}

func sdown(down bool) string {
	if down {
		return "+sdown"
	}
	return "-sdown"
}
