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

// A connection to another node may come back without a signal. So while something is missing,
// the node also looks by itself: this often without a leader, and without another member.
const (
	leaderlessPause = 20 * time.Millisecond
	missingPause    = 250 * time.Millisecond
)

// TellEvents sends Sentinel's events to this node's subscribers until the server stops. It sleeps
// while leader and members stay the same.
func (srv *Server) TellEvents(sh *session.Shared) {
	var inside, outside view
	for {
		changed := srv.Cluster.Changed()
		leader, _, known := sh.Replicator.Leader()
		members := sh.Replicator.Members()
		if known && leader.ID != inside.master.id {
			now := sh.Now()
			srv.switched.Store(&now)
		}
		for _, v := range []*view{&inside, &outside} {
			next := v.next(members, leader.ID, v == &outside)
			if sh.PubSub.Clients() > 0 {
				for _, e := range v.eventsUntil(&next, srv.SentinelName) {
					sh.PubSub.Announce(e.channel, e.message, v == &outside)
				}
			}
			*v = next
		}
		var again <-chan time.Time
		switch {
		case !known:
			again = time.After(leaderlessPause)
		case slices.ContainsFunc(members, func(m api.MemberStatus) bool { return down(&m) }):
			again = time.After(missingPause)
		}
		select {
		case <-changed:
		case <-again:
		case <-sh.Stopping.Done():
			return
		}
	}
}

// view is the cluster as the subscribers inside, or those outside, were last told.
type view struct {
	master   seen // the last leader; zero before the first
	replicas []seen
}

// seen is a member in a view.
type seen struct {
	id, host string
	port     int
	down     bool
}

// next returns the view of the members as they are now. leader is empty during an election; the
// last one stays master then.
func (v *view) next(members []api.MemberStatus, leader string, outside bool) view {
	var all []seen
	for i := range members {
		if host, port := watchedAt(&members[i], outside); port != 0 {
			all = append(all, seen{members[i].ID, host, port, down(&members[i])})
		}
	}
	next := view{master: v.master}
	next.master.down = true // unless it is still a member
	if slices.ContainsFunc(all, func(m seen) bool { return m.id == leader }) {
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

// event is a message of a Sentinel. Source: redis/src/sentinel.c:sentinelEvent.
type event struct{ channel, message string }

// eventsUntil returns what has happened between two views. As with a Sentinel, all replicas are
// new after a change of master. One that has left the cluster is down for good.
func (v *view) eventsUntil(next *view, name string) (events []event) {
	from, to := v.master, next.master
	if to.id == "" {
		return nil
	}
	if from.id == "" { // a subscriber may have come from another node, and know any master
		from = to
		from.down = false
	}
	master := func(m seen) string { return fmt.Sprintf("%s %s %d", name, m.host, m.port) }
	replica := func(channel string, m seen) {
		events = append(events, event{channel, fmt.Sprintf("slave %s %s %d @ %s", net.JoinHostPort(m.host, strconv.Itoa(m.port)), m.host, m.port, master(to))})
	}
	before := v.replicas
	switch {
	case v.master.id == "" || !from.sameAddress(to):
		if !from.down && slices.ContainsFunc(next.replicas, func(m seen) bool { return m.id == from.id && m.down }) {
			events = append(events, event{"+sdown", "master " + master(from)})
		}
		events = append(events, event{"+switch-master", fmt.Sprintf("%s %s %d", master(from), to.host, to.port)})
		before = nil
	case from.down != to.down:
		events = append(events, event{sdown(to.down), "master " + master(to)})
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

func (m seen) sameAddress(other seen) bool { return m.host == other.host && m.port == other.port }

func sdown(down bool) string {
	if down {
		return "+sdown"
	}
	return "-sdown"
}
