package takeover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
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
	// A voter that has started within minUptime may be in a crash loop.
	minUptime = 4 * time.Second
)

// A Surveyor collects the evidence by which package ranking judges the voters.
type Surveyor struct {
	State  *replica.State
	Trans  *transport.Transport
	Timing replica.Timing
	Peers  *peer.Monitor

	// Lags reports whether a voter would be slow to take over from this node.
	Lags func(id string, p peer.Progress) bool
	// WrongClock reports whether a voter's clock disagrees with the majority.
	WrongClock func(id string) bool

	started atomic.Int64 // when the node started, in Unix nanoseconds
}

// A SurveyRequest asks a voter to probe its links to other voters, for at most Budget.
type SurveyRequest struct {
	IDs    []string
	Size   int // of each probe, in bytes
	Budget time.Duration
}

// A Report is one voter's part of a survey.
type Report struct {
	Probes  map[string]time.Duration // how long each successful probe took
	Leader  replica.LeaderTerm       // zero if none is known
	Settled bool                     // its process has run for minUptime, and it is not on probation
	// Distances holds the round trip to each probed voter. It and Progress are nil from older binaries.
	Distances map[string]time.Duration `json:",omitempty"`
	Progress  *peer.Progress           `json:",omitempty"`

	// Older binaries rank the voters by these fields.
	Healthy, CanLead bool
	Priority         int
	Last             uint64

	probed bool // false for the result of a poll
}

// TopicSurvey calls HandleSurvey on another voter.
var TopicSurvey = rpc.NewTopic[SurveyRequest, Report](rpc.KindSurvey)

// HandleSurvey sends a large message to each voter in q and back, on new connections.
func (s *Surveyor) HandleSurvey(ctx context.Context, q SurveyRequest) (Report, error) {
	ctx, cancel := context.WithTimeout(ctx, q.Budget)
	defer cancel()
	ids := slices.DeleteFunc(s.State.OtherVoters(), func(id string) bool { return !slices.Contains(q.IDs, id) })
	r := s.report() // before the probes, so that all voters report their logs at about the same time
	r.probed, r.Distances = true, make(map[string]time.Duration, len(ids))
	for _, id := range ids {
		r.Distances[id] = s.Peers.Liveness.Distance(id)
	}
	message, start := make([]byte, min(max(q.Size, 0), largeProbe)), time.Now()
	r.Probes = collect(ids, func(id string) (time.Duration, bool) {
		_, err := s.Trans.CallFresh(ctx, id, rpc.KindEcho, message)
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

func (s *Surveyor) report() Report {
	p := s.Peers.Progress()
	r := Report{Progress: &p, Healthy: !p.Short && !p.Diverged && !p.Waits && !p.Ending, Priority: p.Priority, Last: p.Last}
	r.Settled = time.Since(time.Unix(0, s.started.Load())) >= minUptime && !p.GaveWay
	r.CanLead = r.Healthy && !p.Busy && p.Role != api.Removed && p.Role != api.Retired && slices.Contains(s.State.Voters(), s.State.ID)
	if now, known := s.State.LeaderTerm(); known {
		r.Leader = now
	}
	return r
}

// Poll returns a view from one poll of each voter, which judges a link only by whether its ends can connect.
func (s *Surveyor) Poll(ctx context.Context) ranking.View {
	ctx, cancel := context.WithTimeout(ctx, replica.RoundTimeout)
	defer cancel()
	view, _ := s.view(collect(s.State.Voters(), func(id string) (Report, bool) { return s.poll(ctx, id) }), 0)
	return view
}

func (s *Surveyor) poll(ctx context.Context, id string) (Report, bool) {
	if s.Peers.Liveness.Status(id).Missed { // the voter is probably still silent, so wait only briefly
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Timing.Stretched(s.Peers.Liveness.Distance(id)).Stagger)
		defer cancel()
	}
	p, err := s.Peers.FetchProgress(ctx, id)
	return Report{Progress: &p, Settled: true}, err == nil
}

// Survey asks the voters to probe each other, and returns the results. If a probe timed out on a link whose round trip
// needs much more time, it probes again with a longer timeout.
func (s *Surveyor) Survey(ctx context.Context) ranking.View {
	reports, limit := s.probe(ctx, s.State.Voters(), smallProbe, s.Peers.Farthest())
	var longest time.Duration // the longest round trip among the links whose probes were cut off
	for _, r := range reports {
		for id, distance := range r.Distances {
			if _, succeeded := r.Probes[id]; !succeeded && reports[id].probed {
				longest = max(longest, distance)
			}
		}
	}
	if s.budget(longest) > limit*3/2 {
		reports, limit = s.probe(ctx, s.State.Voters(), smallProbe, longest)
	}
	view, _ := s.view(reports, limit)
	return view
}

// probe has the given voters probe each other, for long enough to judge the links whose round trip is at most reach.
// It returns the reports, and the time after which the probes were cut off.
func (s *Surveyor) probe(ctx context.Context, ids []string, probeSize int, reach time.Duration) (map[string]Report, time.Duration) {
	q := SurveyRequest{ids, probeSize, s.budget(reach)}
	// A voter may need the whole budget, and its report takes as many round trips as a probe.
	ctx, cancel := context.WithTimeout(ctx, 2*q.Budget-s.Timing.Heartbeat/2)
	defer cancel()
	var own Report
	probed := make(chan struct{}) // closed once own is set
	return collect(ids, func(id string) (Report, bool) {
		if id == s.State.ID {
			defer close(probed)
			own, _ = s.HandleSurvey(ctx, q)
			return own, true
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			select {
			case <-probed:
				// The probe of this link has failed, so the voter's report is unlikely to arrive. Stop waiting for it.
				if _, reached := own.Probes[id]; !reached {
					cancel()
				}
			case <-ctx.Done():
			}
		}()
		return s.request(ctx, id, q)
	}), q.Budget
}

// request returns another voter's report. An older binary's report lacks Progress, so request polls for that.
func (s *Surveyor) request(ctx context.Context, id string, q SurveyRequest) (Report, bool) {
	r, err := TopicSurvey.Call(ctx, rpc.ByIDFresh(s.Trans), id, q)
	if isOlder(err) {
		return s.poll(ctx, id)
	}
	if r.probed = true; err != nil || r.Progress != nil {
		return r, err == nil
	}
	polled, ok := s.poll(ctx, id)
	r.Progress = polled.Progress
	return r, ok
}

// budget returns how long a probe of a working link with the given round trip may take.
func (s *Surveyor) budget(roundTrip time.Duration) time.Duration {
	return s.Timing.Heartbeat + probeTrips*max(roundTrip, s.Peers.RecentQuorumRoundTrip())
}

// view combines the reports of the voters that have responded. Their probes were cut off after limit.
// It also returns the latest leader that any of them knows.
func (s *Surveyor) view(reports map[string]Report, limit time.Duration) (ranking.View, replica.LeaderTerm) {
	leader, _ := s.State.LeaderTerm()
	for id, r := range reports {
		if r.Progress.Role == api.Leader {
			r.Leader = replica.LeaderTerm{Leader: id, Term: r.Progress.Term}
		}
		if r.Leader.Leader != "" && (leader.Leader == "" || r.Leader.Term > leader.Term) {
			leader = r.Leader
		}
	}
	voters := s.State.Voters()
	view := ranking.View{Leader: leader.Leader, Voters: make(map[string]ranking.Voter, len(voters)), Links: ranking.Links{}}
	for i, id := range voters {
		view.Voters[id] = ranking.Voter{Silent: true}
		if r, ok := reports[id]; ok {
			// A voter in a later term would have deposed the leader if Raft's requests reached it. So they do not, and
			// the voter counts as unsettled.
			unsettled := !r.Settled || r.Progress.Term > leader.Term || id != s.State.ID && s.Lags(id, *r.Progress)
			view.Voters[id] = ranking.Voter{Progress: *r.Progress, Unsettled: unsettled, WrongClock: s.WrongClock(id)}
		}
		for _, other := range voters[:i] {
			view.Links.Set(id, other, s.link(reports, id, other, limit))
		}
	}
	return view, leader
}

// link judges the link between two voters by the worse of their reports. Distance alone makes no link bad.
func (s *Surveyor) link(reports map[string]Report, a, b string, limit time.Duration) ranking.Link {
	there, back := reports[a].Distances[b], reports[b].Distances[a]
	budget, good, fair := s.budget(max(there, back)), false, false
	// A probe that was cut off shows a bad link only if limit gave it roughly its full budget. The lower of the two
	// ends' estimates of the round trip sets that budget.
	decided := s.budget(min(cmp.Or(there, back), cmp.Or(back, there))) <= limit*3/2
	for from, to := range map[string]string{a: b, b: a} {
		r, responded := reports[from]
		took, succeeded := r.Probes[to]
		switch {
		case !responded:
			// This node asked the voter for its report on a new connection, so the silence counts as a failed probe.
			if to == s.State.ID && decided {
				return ranking.Bad
			}
		case !r.probed && r.Progress.Unreachable[to] != "", r.probed && (took > budget || !succeeded && decided):
			return ranking.Bad
		case !r.probed || succeeded && took <= budget/2:
			good = true
		default:
			fair = true
		}
	}
	if good && !fair {
		return ranking.Good
	}
	return ranking.Fair
}

// collect calls f once for each distinct ID, concurrently, and returns the results for which it reported true.
func collect[T any](ids []string, f func(id string) (T, bool)) map[string]T {
	var mu sync.Mutex
	var wg sync.WaitGroup
	results := make(map[string]T, len(ids))
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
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
