package cluster

import (
	"context"
	crand "crypto/rand"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/internal/logadapter"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
)

const (
	// Followers get auditTimeoutFactor times as long as the leader needed for its digest, plus
	// auditGrace.
	auditGrace         = 10 * time.Second
	auditTimeoutFactor = 4
)

// digestRequest asks a node for the digest of its state at a log index.
type digestRequest struct {
	Nonce string
	Index uint64
}

// digestReply answers a digestRequest. Form is the responder's fsm.DigestForm.
type digestReply struct {
	Form int
	Sum  string
}

// auditor compares the states of all members at the same log index.
type auditor struct {
	state         *core
	tasks         *taskGroup
	log           *slog.Logger
	trans         *transport.Transport
	auditInterval time.Duration

	divergence *divergence
	leadership *tracker
	proposer   *proposer

	digests *audit.Digests
	running chan struct{} // semaphore held by the running audit

	mu   sync.Mutex
	last api.AuditReport // guarded by mu; the latest report that this node has received
}

// init prepares the internal state. It must be called once, after the exported fields are set.
func (a *auditor) init() {
	a.running, a.digests = make(chan struct{}, 1), audit.NewDigests(a.tasks.ctx, a.tasks.Go)
}

// audit runs an audit on the leader and returns its report. It may be called on any node.
func (a *auditor) audit(ctx context.Context) (report api.AuditReport, err error) {
	if a.state.identity().State == datadir.Pristine {
		return report, api.Refusef("%s is alone, and nothing was written; there is nothing to compare", a.state.id)
	}
	if err := a.leadership.checkRemoved(); err != nil {
		return report, err
	}
	err = a.leadership.callLeader(ctx, request{kind: kindAudit, result: &report}, func(ctx context.Context) (err error) {
		report, err = a.handleAudit(ctx)
		return err
	})
	return report, err
}

// handleAudit runs an audit. It runs on the leader.
func (a *auditor) handleAudit(ctx context.Context) (api.AuditReport, error) {
	select {
	case a.running <- struct{}{}:
		defer func() { <-a.running }()
	case <-ctx.Done():
		return api.AuditReport{}, api.Refusef("another audit is running")
	}
	term, ok := a.leadership.serving()
	if !ok {
		return api.AuditReport{}, api.ErrNoLeader
	}
	nonce := crand.Text()
	if err := a.proposer.proposeMarker(ctx, nonce, ""); err != nil {
		return api.AuditReport{}, err
	}
	own := a.digests.Find(nonce)
	if own == nil { // this node once applied another entry at that index, truncated before it became leader
		return api.AuditReport{}, api.Refusef("the audit was not finished: %v; run it again", audit.ErrNoDigest)
	}
	answers, err := a.collect(ctx, own)
	if err != nil {
		return api.AuditReport{}, api.Refusef("the audit was not finished: %v; run it again", err)
	}
	if now, ok := a.leadership.serving(); !ok || now != term {
		return api.AuditReport{}, api.ErrNoLeader
	}
	r := audit.Judge(a.state.id, answers)
	r.Report.Index, r.Report.Time = own.Index, time.Now().Unix()
	a.broadcastResult(ctx, r)
	return r.Report, nil
}

// collect gathers a digest from every member of the latest configuration.
func (a *auditor) collect(ctx context.Context, own *audit.Digest) ([]audit.Answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	servers := a.state.servers()
	answers := make([]audit.Answer, len(servers))
	var others sync.WaitGroup
	for i, s := range servers {
		reply := &answers[i]
		reply.ID, reply.Voter = string(s.ID), s.Suffrage == raft.Voter
		if reply.ID == a.state.id {
			continue
		}
		others.Go(func() {
			var err error
			if reply.Sum, err = a.fetchDigest(ctx, reply.ID, own); err != nil {
				a.log.Info("no digest for an audit", "from", reply.ID, "index", own.Index, "error", err)
			}
		})
	}
	made, err := own.Await(ctx)
	if err == nil {
		late := time.AfterFunc(auditGrace+auditTimeoutFactor*time.Since(began), cancel)
		defer late.Stop()
	} else {
		cancel()
	}
	others.Wait()
	for i := range answers {
		if answers[i].ID == a.state.id && err == nil {
			answers[i].Sum = made
		}
	}
	return answers, err
}

// digest waits until this node has applied the requested index and returns the digest taken there.
func (a *auditor) digest(ctx context.Context, r digestRequest) (string, error) {
	for {
		applied := a.state.applied.C()
		passed := a.state.applied.index.Load() >= r.Index
		if d := a.digests.Find(r.Nonce); d != nil {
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
func (a *auditor) fetchDigest(ctx context.Context, id string, own *audit.Digest) (string, error) {
	var r digestReply
	err := call(ctx, a.trans, id, request{kind: kindDigest, body: digestRequest{own.Nonce, own.Index}, result: &r})
	switch {
	case err != nil:
		return "", err
	case r.Form != fsm.DigestForm:
		return "", fmt.Errorf("its program makes digests of form %d, but this one of form %d", r.Form, fsm.DigestForm)
	}
	return r.Sum, nil
}

// broadcastResult sends the result to every member that responded. On return, each diverged member
// has persisted its marker, or an error has been logged. This node goes last because it may have to
// give up leadership.
func (a *auditor) broadcastResult(ctx context.Context, r audit.Ruling) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	if r.Report.Verdict == api.AuditUndecided {
		a.log.Error("AUDIT: STATES DIFFER, and no majority of the voters says which is right; get the missing voters to answer, and audit again", "index", r.Report.Index, "digests", r.Report.Nodes)
	}
	var wg sync.WaitGroup
	for _, d := range r.Report.Nodes {
		if d.Verdict == api.AuditDiffers {
			a.log.Error("AUDIT: A NODE HAS DIVERGED; RAFT.REBUILD replaces its state", "diverged", d.ID, "index", r.Report.Index, "digest", d.Digest, "right", r.Report.Digest)
		}
		if d.ID == a.state.id || d.Verdict == api.AuditUnknown {
			continue
		}
		wg.Go(func() {
			if err := call(ctx, a.trans, d.ID, request{kind: kindAuditResult, body: r}); err != nil {
				a.log.Error("a node was not told how an audit ended", "untold", d.ID, "verdict", d.Verdict, "error", err)
			}
		})
	}
	wg.Wait()
	if err := a.applyResult(r); err != nil {
		a.log.Error("how an audit ended for this node is not on its disk", "error", err)
	}
}

// applyResult marks this node diverged if its digest was wrong, and clears the marker if it matched
// a majority. It relies only on the result, because the node may have restarted since it computed
// the digest.
func (a *auditor) applyResult(r audit.Ruling) error {
	a.record(r.Report)
	for _, d := range r.Report.Nodes {
		switch {
		case d.ID != a.state.id:
		case d.Verdict == api.AuditDiffers:
			return a.divergence.set(datadir.Divergence{Index: r.Report.Index, Digest: d.Digest, Right: r.Report.Digest, Found: time.Now().Unix()})
		case d.Verdict == api.AuditOK && r.Majority:
			return a.divergence.clearAfterAudit(r.Report.Index)
		}
	}
	return nil
}

// run audits periodically while this node is the leader. The interval has 10% jitter so that
// clusters do not audit in lockstep.
func (a *auditor) run() {
	interval := a.auditInterval
	for interval > 0 {
		sleep(a.tasks.ctx, interval-interval/10+rand.N(interval/5+1))
		if a.tasks.ctx.Err() != nil {
			return
		}
		last := time.Unix(a.report().Time, 0)
		if _, ok := a.leadership.serving(); !ok || len(a.running) > 0 || time.Since(last) < interval/2 {
			continue
		}
		ctx, cancel := context.WithTimeout(a.tasks.ctx, max(interval, time.Minute))
		report, err := a.handleAudit(ctx)
		cancel()
		if err != nil {
			if _, leads := a.leadership.serving(); leads { // otherwise the next leader audits
				a.log.Warn("the states of the members were not compared; RAFT.AUDIT tries again", "error", err)
			}
			continue
		}
		level := slog.LevelInfo
		if report.Verdict == api.AuditOK {
			level = logadapter.Verbose
		}
		a.log.Log(a.tasks.ctx, level, "audit", "index", report.Index, "verdict", report.Verdict, "digest", report.Digest)
	}
}

// record keeps r if it is newer than the current report.
func (a *auditor) record(r api.AuditReport) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Index > a.last.Index {
		a.last = r
	}
}

// report returns the latest audit report known to this node.
func (a *auditor) report() api.AuditReport {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last
}
