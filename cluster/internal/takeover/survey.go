package takeover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

const (
	// smallProbe exceeds a jumbo frame, so it fails on a path that loses packets of any full size.
	smallProbe = 10 << 10
	// largeProbe fails on a local link that carries less than about 850 kB/s in one direction.
	largeProbe = 256 << 10
	// probeTrips is twice the round trips of a probe, which includes the handshakes of TCP and TLS.
	probeTrips = 8
	// A voter that has started within minUptime may be in a crash loop, and is the last choice.
	minUptime = 4 * time.Second
)

// A SurveyRequest asks a voter to probe its links to other voters, for at most Budget.
type SurveyRequest struct {
	IDs    []string
	Size   int // of each probe, in bytes
	Budget time.Duration
}

// A Report is one voter's part of a survey.
type Report struct {
	Probes   map[string]time.Duration // how long each successful probe took
	Leader   replica.LeaderTerm       // zero if none is known
	Healthy  bool                     // it votes, stores entries and serves clients
	CanLead  bool
	Settled  bool // its process has run for minUptime, and it is not on probation
	Priority int
	Last     uint64 // its last log index

	older bool // its binary does not know surveys
}

// TopicSurvey calls HandleSurvey on another voter.
var TopicSurvey = rpc.NewTopic[SurveyRequest, Report](rpc.KindSurvey)

// HandleSurvey sends a large message to each voter in q and back, on new connections.
func (w *Watcher) HandleSurvey(ctx context.Context, q SurveyRequest) (Report, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Budget)
	defer cancel()
	ids := slices.DeleteFunc(w.State.OtherVoters(), func(id string) bool { return !slices.Contains(q.IDs, id) })
	r := w.report() // before the probes, so that all voters report their logs at about the same time
	message, start := make([]byte, min(max(q.Size, 0), largeProbe)), time.Now()
	r.Probes = collect(ids, func(id string) (time.Duration, bool) {
		_, err := w.Trans.CallFresh(ctx, id, rpc.KindEcho, message)
		return time.Since(start), err == nil || isOlder(err)
	})
	return r, nil
}

// HandleEcho answers a probe.
func HandleEcho(_ context.Context, _ transport.Peer, message []byte) ([]byte, error) {
	return message, nil
}

// isOlder reports whether err is the answer of a binary that does not know the call.
func isOlder(err error) bool { return errors.Is(err, transport.ErrUnknownKind) }

func (w *Watcher) report() Report {
	p := w.Peers.Progress()
	r := Report{Healthy: !p.Short && !p.Diverged && !p.Waits && !p.Ending, Priority: p.Priority, Last: p.Last}
	r.Settled = time.Since(time.Unix(0, w.started.Load())) >= minUptime && !p.GaveWay
	r.CanLead = r.Healthy && !p.Busy && p.Role != api.Removed && p.Role != api.Retired && slices.Contains(w.State.Voters(), w.State.ID)
	if now, known := w.State.LeaderTerm(); known {
		r.Leader = now
	}
	return r
}

// budget returns how long a probe of a working link may take.
func (w *Watcher) budget() time.Duration {
	return w.Timing.Heartbeat + probeTrips*w.Peers.RecentQuorumRoundTrip()
}

// A survey is what some voters have found out about their links to each other.
type survey struct {
	reports map[string]Report // of the voters that answered
	voters  []string
	budget  time.Duration
}

// survey has the given voters probe each other.
func (w *Watcher) survey(ctx context.Context, ids []string, probeSize int) survey {
	q := SurveyRequest{ids, probeSize, w.budget()}
	// A voter may need the whole budget, and its report takes as many round trips as a probe.
	ctx, cancel := context.WithTimeout(ctx, 2*q.Budget-w.Timing.Heartbeat/2)
	defer cancel()
	reports := collect(ids, func(id string) (Report, bool) {
		if id == w.State.ID {
			r, err := w.HandleSurvey(ctx, q)
			return r, err == nil
		}
		r, err := TopicSurvey.Call(ctx, rpc.ByIDFresh(w.Trans), id, q)
		r.older = isOlder(err)
		return r, err == nil || r.older
	})
	return survey{reports, w.State.Voters(), q.Budget}
}

// KeepsLinks reports whether a voter has working links to all the voters to which this node has good ones.
func (w *Watcher) KeepsLinks(ctx context.Context, id string) bool {
	s := w.survey(ctx, w.State.Voters(), smallProbe)
	return s.reports[id].older || !slices.ContainsFunc(s.voters, func(other string) bool {
		return other != id && s.reports[other].Healthy && s.good(w.State.ID, other) && !s.linked(id, other, s.budget)
	})
}

// linked reports whether two voters have probed each other within limit.
func (s survey) linked(a, b string, limit time.Duration) bool {
	there, sent := s.reports[a].Probes[b]
	back, received := s.reports[b].Probes[a]
	return a == b || sent && received && max(there, back) <= limit
}

// good reports whether a link is clearly better than one that fails its probes.
func (s survey) good(a, b string) bool { return s.linked(a, b, s.budget/2) }

// badLeader returns the latest leader that any voter knows, and reports whether its link to self has failed.
func (s survey) badLeader(self string) (leader replica.LeaderTerm, bad bool) {
	for _, r := range s.reports {
		if r.Leader.Term > leader.Term {
			leader = r.Leader
		}
	}
	return leader, leader.Leader != "" && !s.reports[leader.Leader].older && !s.linked(self, leader.Leader, s.budget)
}

// bestLeader returns the voter that should replace current, or "". It must belong to a healthy majority that
// includes self, and in which all links are good. Voters that ask at the same time usually choose the same one.
func (s survey) bestLeader(self, current string) string {
	peers := slices.DeleteFunc(s.neighbors(self, s.voters), func(id string) bool { return id == current || !s.reports[id].Healthy })
	votes := len(s.voters) / 2 // that a candidate needs besides its own
	candidates := slices.DeleteFunc(slices.Clone(peers), func(id string) bool { return !s.hasClique(s.neighbors(id, peers), votes-1) })
	if len(candidates) > 0 && !slices.ContainsFunc(peers, func(id string) bool { return s.reports[id].Last > s.reports[self].Last }) {
		candidates = append(candidates, self)
	}
	candidates = slices.DeleteFunc(candidates, func(id string) bool { return !s.reports[id].CanLead || s.reports[id].Last < s.reports[self].Last })
	if len(candidates) == 0 {
		return ""
	}
	return slices.MaxFunc(candidates, s.compare)
}

// compare ranks two candidates. The one with more good links is less likely to fail another voter.
func (s survey) compare(a, b string) int {
	switch {
	case s.reports[a].Settled == s.reports[b].Settled:
	case s.reports[a].Settled:
		return 1
	default:
		return -1
	}
	return cmp.Or(cmp.Compare(len(s.neighbors(a, s.voters)), len(s.neighbors(b, s.voters))),
		cmp.Compare(s.reports[a].Priority, s.reports[b].Priority), cmp.Compare(s.reports[a].Last, s.reports[b].Last), cmp.Compare(b, a))
}

// neighbors returns the other voters among ids to which id has a good link.
func (s survey) neighbors(id string, ids []string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id || !s.good(id, other) })
}

// hasClique reports whether size of the given voters all have good links to each other.
func (s survey) hasClique(ids []string, size int) bool {
	for i := 0; size > 0 && i+size <= len(ids); i++ {
		if s.hasClique(s.neighbors(ids[i], ids[i+1:]), size-1) {
			return true
		}
	}
	return size <= 0
}

// collect calls f for all ids concurrently, and returns the results for which it reported true.
func collect[T any](ids []string, f func(id string) (T, bool)) map[string]T {
	var mu sync.Mutex
	var wg sync.WaitGroup
	results := make(map[string]T, len(ids))
	for _, id := range ids {
		wg.Go(func() {
			if result, ok := f(id); ok {
				mu.Lock()
				defer mu.Unlock()
				results[id] = result
			}
		})
	}
	wg.Wait()
	return results
}
