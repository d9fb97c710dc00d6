package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// DeliveryReport is the verdict on a workload that is checked as a whole rather than per key.
type DeliveryReport struct {
	Workload  Workload
	Counts    string // short description of what was checked
	Anomalies []Anomaly
	Took      time.Duration
}

// String returns the report in one line, without the anomalies themselves.
func (r DeliveryReport) String() string {
	return fmt.Sprintf("%s, %d anomalies; checker %v", r.Counts, len(r.Anomalies), r.Took.Round(time.Millisecond))
}

// deliveries maps each workload that is checked as a whole to its checker, a pure function. Besides
// queues and messages, it covers locks, rate limiters, stale reads, Bloom filters, pipelines, scans and time series.
var deliveries = map[Workload]func(*subhistory) DeliveryReport{
	Queue:     checkQueues,
	Groups:    checkGroups,
	Messages:  checkMessages,
	Cached:    checkCached,
	Locks:     checkLocks,
	Limits:    checkLimits,
	Levels:    checkLevels,
	Bloom:     checkBloom,
	Pipelines: checkPipelines,
	Census:    checkCensus,
	Series:    checkSeries,
}

// subhistory is the part of a history that belongs to one workload.
type subhistory struct {
	ops    []Op // sorted by call time
	final  Final
	faults []Fault
	bounds TTLBounds
	busy   bool // see Meta.Busy
	found  []Anomaly
}

// checkDeliveries checks each workload that has operations. It needs only one node's final state,
// because Audit compares the nodes.
func checkDeliveries(byWorkload map[Workload][]Op, h *History) (reports []DeliveryReport) {
	finals := h.Finals()
	var final Final
	for _, node := range sortedKeys(finals) {
		final = finals[node]
	}
	for _, w := range sortedKeys(byWorkload) {
		began := time.Now()
		slices.SortStableFunc(byWorkload[w], func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
		report := deliveries[w](&subhistory{ops: byWorkload[w], final: final, faults: h.Faults(), bounds: h.ttlBounds(), busy: h.Meta().Busy})
		report.Workload, report.Took = w, time.Since(began)
		reports = append(reports, report)
	}
	return reports
}

// addAnomaly records an anomaly with the operations that prove it, ignoring nil operations.
func (s *subhistory) addAnomaly(name, key, why string, proof ...*Op) {
	a := Anomaly{Name: name, Key: key, Why: why}
	for _, op := range proof {
		if op != nil {
			a.Ops = append(a.Ops, *op)
		}
	}
	s.found = append(s.found, a)
}

// report returns the anomalies found.
func (s *subhistory) report(counts string, args ...any) DeliveryReport {
	return DeliveryReport{Counts: fmt.Sprintf(counts, args...), Anomalies: s.found}
}

// faultFree reports whether the whole cluster was healthy during an interval.
func (s *subhistory) faultFree(from, to int64) bool {
	return slices.ContainsFunc(s.faults, func(f Fault) bool { return f.Kind == Quiet && f.From <= from && to <= f.To })
}

// maxExitLag is how much later than the clients the harness may notice a process exit.
const maxExitLag = int64(3 * time.Second)

// nothingTaken reports whether a call without a reply definitely consumed nothing: its node closed
// the connection cleanly and kept running. A clean close alone proves nothing, because the kernel
// closes an exiting process's connections the same way.
func (s *subhistory) nothingTaken(op *Op) bool {
	return op.Outcome == Failed || op.Broken == Closed && !slices.ContainsFunc(s.faults, func(f Fault) bool {
		return f.Kind == Ended && (f.Node == op.Node || op.Node == "") && op.Call <= f.From && f.From <= op.Return+maxExitLag
	})
}

// maxWakeDelay is how long data may be available while a client stays blocked on it.
const maxWakeDelay = int64(500 * time.Millisecond)

// timeoutSlack is how early a timeout may fire, given a millisecond clock.
const timeoutSlack = 2 * time.Millisecond

// span is an interval during which data was definitely available.
type span struct{ from, to int64 }

// reachableFrom returns the end of the last fault in an interval that may have cut a blocked client's node off from the
// leader, or from if there is none. A node that exits does not count: its clients get no reply, and others must be woken.
func (s *subhistory) reachableFrom(from, to int64) int64 {
	for _, f := range s.faults {
		event, exit := f.Kind == Quiet || f.Kind == Leading || f.Kind == Ended, f.Kind == "term" || strings.HasPrefix(f.Kind, "kill")
		if !event && !exit && f.From < to {
			from = max(from, cmp.Or(f.To, to))
		}
	}
	return from
}

// checkEmptyReply checks that an empty reply is consistent with the spans during which data was
// available.
func (s *subhistory) checkEmptyReply(op *Op, key string, spans []span) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	// The client was definitely blocked in this interval, whenever the node started its timer.
	begin, end := max(op.Call, op.Return-int64(op.TTL)), min(op.Return, op.Call+int64(op.TTL))
	if time.Duration(op.Return-op.Call) < op.TTL-timeoutSlack {
		s.addAnomaly("gave up early", key, "returned before its timeout", op)
	}
	begin = max(begin, s.reachableFrom(op.Call, end))
	covered := op.Call // data was continuously available until this time
	for _, available := range spans {
		if !s.busy && min(available.to, end)-max(available.from, begin) > maxWakeDelay {
			s.addAnomaly("slept", key, fmt.Sprintf("data was available from %s to %s", seconds(available.from), seconds(available.to)), op)
			return
		}
		if available.from <= covered {
			covered = max(covered, available.to)
		}
	}
	if covered >= op.Return {
		s.addAnomaly("not empty", key, "data was available throughout", op)
	}
}
