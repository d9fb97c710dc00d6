// Package clusterwide makes the clients, subscriptions, logs and statistics of all nodes look like
// those of one Redis. Each operation runs on this node and, through api.Queries, on the other
// members, and the results are merged. The package parses no commands and knows nothing about Raft.
//
// A member that is down has no clients, and is skipped. A member that does not answer in time, or
// runs an older binary, is left out of reports, and makes operations that change something fail with
// an *UnconfirmedError. See "One Redis behind every node" in server/commands/DESIGN.md.
package clusterwide

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/server/session"
)

// A Service answers the queries of other nodes and provides Views. It is safe for concurrent use.
type Service struct {
	sh    *session.Shared
	stuck func() bool

	config   configState
	recent   Recent[figures]
	patterns atomic.Pointer[patternCount] // the last result of View.Patterns that needed the names

	mu          sync.Mutex
	activity    map[string]lastActivity  // guarded by mu; by the other members' IDs
	rounds      uint64                   // guarded by mu; how often the members have been asked for their activity
	resetRound  uint64                   // guarded by mu; the value of rounds at the last CONFIG RESETSTAT
	relays      map[string]*monitorRelay // guarded by mu; by the node that has monitors
	interrupted map[string]bool          // guarded by mu; the nodes whose relays have ended
	renewing    bool                     // guarded by mu; renewMonitoring is running
}

// New returns a Service that answers queries from now on. stuck reports whether a slow log entry
// holds the state machine's lock.
func New(sh *session.Shared, stuck func() bool, prepare PrepareFunc) *Service {
	s := &Service{sh: sh, stuck: stuck, activity: make(map[string]lastActivity), relays: make(map[string]*monitorRelay)}
	s.config.prepare, s.interrupted = prepare, make(map[string]bool)
	for _, t := range []interface{ register(*Service) }{
		checkConfigTopic, applyConfigTopic,
		listTopic, killTopic, unblockTopic, pauseTopic, locateTopic, invalidateTopic,
		channelsTopic, patternsTopic, subscribersTopic, monitorTopic, monitorLinesTopic,
		slowlogTopic, denialsTopic, connectionsTopic, activityTopic, resetTopic, syncUsersTopic, fileUsersTopic,
		hotKeysTopic, startHotKeysTopic, stopHotKeysTopic, resetHotKeysTopic,
	} {
		t.register(s)
	}
	return s
}

// A View covers either all nodes or only this node, for the duration of one command.
type View struct {
	*Service
	ctx context.Context
	all bool
}

// View returns the view of all nodes if all is set, and of this node otherwise.
func (s *Service) View(ctx context.Context, all bool) View { return View{s, ctx, all} }
