// Package repair detects and repairs damage to a replica. The Auditor compares state digests,
// Divergence takes a wrong replica out of service, the Rebuilder replaces its state with the
// leader's, and the DirMonitor notices deleted files. The package never modifies the log's entries.
package repair

import (
	"context"
	crand "crypto/rand"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/system"
)

const (
	// A follower's deadline for its digest is auditTimeoutFactor times the time that the leader
	// took to compute its own, plus auditGrace.
	auditGrace         = 10 * time.Second
	auditTimeoutFactor = 4
	// With data tiering, a follower may read from disk at a fifth of its speed while the leader does neither.
	tieredTimeoutFactor = 20
	// coldBytesPerInterval is the most cold data that periodic audits read per AuditInterval, on average.
	coldBytesPerInterval = 8 << 30
	// With cold data, a periodic audit is followed by a pause of pauseFactor times its duration.
	pauseFactor = 10
)

// DigestRequest asks a node for the digest of its state at a log index.
type DigestRequest struct {
	Nonce string
	Index uint64
}

// DigestReply answers a DigestRequest. Form is the responder's fsm.DigestForm.
type DigestReply struct {
	Form int
	Sum  string
	// Forked is set instead of Sum if the responder holds another history.
	Forked bool `json:",omitempty"`
}

// Auditor compares the states of all members at the same log index.
type Auditor struct {
	State         *replica.State
	Tasks         *task.Group
	Log           *slog.Logger
	Trans         *transport.Transport
	AuditInterval time.Duration

	Divergence *Divergence
	Leadership Leadership
	Proposer   Proposer

	Digests *audit.Digests
	running chan struct{} // semaphore held by the running audit

	mu   sync.Mutex
	last api.AuditReport // guarded by mu; the latest report that this node has received
}

// Init prepares the internal state. It must be called once, after the exported fields are set.
func (a *Auditor) Init() {
	activity := func() uint64 { return a.State.Applied.Index.Load() + uint64(a.State.Machine.TieringStats().Misses) }
	a.running, a.Digests = make(chan struct{}, 1), audit.NewDigests(a.Tasks.Ctx, a.Tasks.Go, activity)
}

// Audit runs an audit on the leader and returns its report. It may be called on any node.
func (a *Auditor) Audit(ctx context.Context) (report api.AuditReport, err error) {
	if a.State.Identity().State == datadir.Uninitialized {
		return report, api.Refusef("%s is alone, and nothing was written; there is nothing to compare", a.State.ID)
	}
	if err := a.Leadership.CheckRemoved(); err != nil {
		return report, err
	}
	err = a.Leadership.CallLeader(ctx, rpc.NewRequest(TopicAudit, nil, &report), func(ctx context.Context) (err error) {
		report, err = a.HandleAudit(ctx)
		return err
	})
	return report, err
}

// HandleAudit runs an audit. It runs on the leader.
func (a *Auditor) HandleAudit(ctx context.Context) (api.AuditReport, error) {
	select {
	case a.running <- struct{}{}:
		defer func() { <-a.running }()
	case <-ctx.Done():
		return api.AuditReport{}, api.Refusef("another audit is running")
	}
	term, ok := a.Leadership.Serving()
	if !ok {
		return api.AuditReport{}, api.ErrNoLeader
	}
	nonce := crand.Text()
	if err := a.Proposer.ProposeMarker(ctx, nonce, ""); err != nil {
		return api.AuditReport{}, err
	}
	own := a.Digests.Find(nonce)
	if own == nil { // the applier took the marker for a replay, because that index held a since-truncated entry
		return api.AuditReport{}, api.Refusef("the audit was not finished: %v; run it again", audit.ErrNoDigest)
	}
	answers, err := a.collect(ctx, own)
	if err != nil {
		return api.AuditReport{}, api.Refusef("the audit was not finished: %v; run it again", err)
	}
	if now, ok := a.Leadership.Serving(); !ok || now != term {
		return api.AuditReport{}, api.ErrNoLeader
	}
	r := audit.Judge(a.State.ID, answers)
	r.Report.Index, r.Report.Time = own.Index, time.Now().Unix()
	a.broadcastResult(ctx, r)
	return r.Report, nil
}

// collect gathers a digest from every member of the latest configuration.
func (a *Auditor) collect(ctx context.Context, own *audit.Digest) ([]audit.Answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	servers := a.State.Servers()
	answers := make([]audit.Answer, len(servers))
	var others sync.WaitGroup
	for i, s := range servers {
		reply := &answers[i]
		reply.ID, reply.Voter = string(s.ID), s.Suffrage == raft.Voter
		if reply.ID == a.State.ID {
			continue
		}
		others.Go(func() {
			r, err := a.fetchDigest(ctx, reply.ID, own)
			if reply.Sum, reply.Forked = r.Sum, r.Forked; err != nil {
				a.Log.Info("cannot get a digest for an audit", "from", reply.ID, "index", own.Index, "error", err)
			}
		})
	}
	ownSum, err := own.Await(ctx)
	if err == nil {
		factor := time.Duration(auditTimeoutFactor)
		if a.State.Machine.Setting(system.ColdValues) != 0 {
			factor = tieredTimeoutFactor
		}
		late := time.AfterFunc(auditGrace+factor*time.Since(began), cancel)
		defer late.Stop()
	} else {
		cancel()
	}
	others.Wait()
	for i := range answers {
		if answers[i].ID == a.State.ID && err == nil {
			answers[i].Sum = ownSum
		}
	}
	return answers, err
}

// Digest waits until this node has applied the requested index and returns the digest taken there.
func (a *Auditor) Digest(ctx context.Context, r DigestRequest) (string, error) {
	for {
		applied := a.State.Applied.C()
		passed := a.State.Applied.Index.Load() >= r.Index
		if d := a.Digests.Find(r.Nonce); d != nil {
			return d.Await(ctx)
		}
		if passed {
			return "", audit.ErrNoDigest
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// fetchDigest requests a peer's digest at the same index as own.
func (a *Auditor) fetchDigest(ctx context.Context, id string, own *audit.Digest) (DigestReply, error) {
	r, err := TopicDigest.Call(ctx, rpc.ByID(a.Trans), id, DigestRequest{own.Nonce, own.Index})
	switch {
	case err != nil:
		return DigestReply{}, err
	case r.Form != fsm.DigestForm:
		return DigestReply{}, fmt.Errorf("peer uses digest format %d, but this node uses %d", r.Form, fsm.DigestForm)
	}
	return r, nil
}

// broadcastResult sends the result to every member that sent a digest. On return, each diverged member
// has persisted its divergence marker, or an error has been logged. This node applies the result
// last, because it may have to give up leadership.
func (a *Auditor) broadcastResult(ctx context.Context, r audit.Result) {
	ctx, cancel := context.WithTimeout(ctx, replica.AdminTimeout)
	defer cancel()
	if r.Report.Verdict == api.AuditUndecided {
		a.Log.Error("AUDIT: STATES DIFFER and no state has a majority; bring the missing voters back and audit again", "index", r.Report.Index, "digests", r.Report.Nodes)
	}
	var wg sync.WaitGroup
	for _, d := range r.Report.Nodes {
		if d.Digest == "" { // the member did not respond, or has forked and reports the fork itself
			continue
		}
		if d.Verdict == api.AuditDiffers {
			a.Log.Error("AUDIT: A NODE HAS DIVERGED; RAFT.REBUILD replaces its state", "diverged", d.ID, "index", r.Report.Index, "digest", d.Digest, "right", r.Report.Digest)
		}
		if d.ID == a.State.ID {
			continue
		}
		wg.Go(func() {
			if _, err := TopicAuditResult.Call(ctx, rpc.ByID(a.Trans), d.ID, r); err != nil {
				a.Log.Error("cannot send the audit result to a node", "untold", d.ID, "verdict", d.Verdict, "error", err)
			}
		})
	}
	wg.Wait()
	if err := a.ApplyResult(r); err != nil {
		a.Log.Error("cannot persist this node's audit result", "error", err)
	}
}

// ApplyResult marks this node diverged if its digest was wrong, and clears the marker if it matched
// a majority. It relies only on the result, because the node may have restarted since it computed
// the digest.
func (a *Auditor) ApplyResult(r audit.Result) error {
	a.record(r.Report)
	for _, d := range r.Report.Nodes {
		switch {
		case d.ID != a.State.ID:
		case d.Verdict == api.AuditDiffers:
			return a.Divergence.Set(datadir.Divergence{Index: r.Report.Index, Digest: d.Digest, Expected: r.Report.Digest, DetectedAt: time.Now().Unix()})
		case d.Verdict == api.AuditOK && r.Majority:
			return a.Divergence.clearAfterAudit(r.Report.Index)
		}
	}
	return nil
}

// Run audits periodically while this node is the leader. The interval has 10% jitter so that
// clusters do not audit in lockstep.
func (a *Auditor) Run() {
	interval := a.AuditInterval
	var ended time.Time // of this node's last periodic audit, even if it failed
	var took time.Duration
	for interval > 0 {
		sleep.For(a.Tasks.Ctx, interval-interval/10+rand.N(interval/5+1))
		if a.Tasks.Ctx.Err() != nil {
			return
		}
		last := time.Unix(a.Report().Time, 0)
		if ended.After(last) {
			last = ended
		}
		if _, ok := a.Leadership.Serving(); !ok || len(a.running) > 0 || time.Since(last) < minPause(interval, took, a.State.Machine.ColdBytes()) {
			continue
		}
		began := time.Now()
		ctx, cancel := context.WithTimeout(a.Tasks.Ctx, max(interval, api.BulkTimeout(a.State.Machine.Bytes())))
		report, err := a.HandleAudit(ctx)
		cancel()
		if ended, took = time.Now(), time.Since(began); err != nil {
			if _, leads := a.Leadership.Serving(); leads { // otherwise the next leader audits
				a.Log.Warn("periodic audit failed; run RAFT.AUDIT to retry", "error", err)
			}
			continue
		}
		level := slog.LevelInfo
		if report.Verdict == api.AuditOK {
			level = logadapter.Verbose
		}
		a.Log.Log(a.Tasks.Ctx, level, "audit", "index", report.Index, "verdict", report.Verdict, "digest", report.Digest)
	}
}

// minPause returns how long after the end of an audit a periodic one may start, given the duration of the last and the
// size of the cold data. Run checks it once per interval.
func minPause(interval, took time.Duration, cold int64) time.Duration {
	if cold == 0 {
		return interval / 2
	}
	stretched := time.Duration(min(float64(interval)*float64(cold)/coldBytesPerInterval, math.MaxInt64/2))
	return max(interval, stretched, pauseFactor*took) - interval/2
}

// record keeps r if it is newer than the current report.
func (a *Auditor) record(r api.AuditReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Index > a.last.Index {
		a.last = r
	}
}

// Report returns the latest audit report known to this node.
func (a *Auditor) Report() api.AuditReport {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last
}
