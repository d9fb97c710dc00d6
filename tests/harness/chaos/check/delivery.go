package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// DeliveryReport is the verdict on a workload whose clients wait for what others send.
type DeliveryReport struct {
	Workload  Workload
	Counts    string // what was checked, in a few words
	Anomalies []Anomaly
	Took      time.Duration
}

// String is the report in one line, without the anomalies themselves.
func (r DeliveryReport) String() string {
	return fmt.Sprintf("%s, %d anomalies; checker %v", r.Counts, len(r.Anomalies), r.Took.Round(time.Millisecond))
}

// deliveries are the workloads that are checked as a whole, and how. Each checker is a pure
// function. Locks, limits and old values are delivered, too.
var deliveries = map[Workload]func(*scene) DeliveryReport{
	Queue:    checkQueues,
	Groups:   checkGroups,
	Messages: checkMessages,
	Cached:   checkCached,
	Locks:    checkLocks,
	Limits:   checkLimits,
	Levels:   checkLevels,
}

// scene is a workload's part of a history.
type scene struct {
	ops    []Op // by the time of their calls
	final  Final
	faults []Fault
	bounds TTLBounds
	found  []Anomaly
}

// checkDeliveries checks those workloads of which there are operations. The nodes' final states
// are compared by Audit, so one of them is enough here.
func checkDeliveries(byWorkload map[Workload][]Op, h *History) (reports []DeliveryReport) {
	finals := h.Finals()
	var final Final
	for _, node := range sortedKeys(finals) {
		final = finals[node]
	}
	for _, w := range sortedKeys(byWorkload) {
		began := time.Now()
		slices.SortStableFunc(byWorkload[w], func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
		report := deliveries[w](&scene{ops: byWorkload[w], final: final, faults: h.Faults(), bounds: h.ttlBounds()})
		report.Workload, report.Took = w, time.Since(began)
		reports = append(reports, report)
	}
	return reports
}

// find adds an anomaly; the operations prove it, and nil ones are left out.
func (s *scene) find(name, key, why string, proof ...*Op) {
	a := Anomaly{Name: name, Key: key, Why: why}
	for _, op := range proof {
		if op != nil {
			a.Ops = append(a.Ops, *op)
		}
	}
	s.found = append(s.found, a)
}

// report is the verdict with everything that was found.
func (s *scene) report(counts string, args ...any) DeliveryReport {
	return DeliveryReport{Counts: fmt.Sprintf(counts, args...), Anomalies: s.found}
}

// quiet says whether nothing was wrong anywhere during an interval.
func (s *scene) quiet(from, to int64) bool {
	return slices.ContainsFunc(s.faults, func(f Fault) bool { return f.Kind == Quiet && f.From <= from && to <= f.To })
}

// lateNews is how much later than its clients the test may notice that a process has ended.
const lateNews = int64(3 * time.Second)

// nothingTaken says whether a call without a reply certainly took nothing: its node closed the
// connection in an orderly way, and its process went on. When a process ends, the kernel closes
// its connections in the same way.
func (s *scene) nothingTaken(op *Op) bool {
	return op.Outcome == Failed || op.Broken == Closed && !slices.ContainsFunc(s.faults, func(f Fault) bool {
		return f.Kind == Ended && (f.Node == op.Node || op.Node == "") && op.Call <= f.From && f.From <= op.Return+lateNews
	})
}

// oversleep is how long something may lie there although a client waits for it.
const oversleep = int64(500 * time.Millisecond)

// earliness is by how much a timeout may come too early, for a clock that counts milliseconds.
const earliness = 2 * time.Millisecond

// span is a time during which something was certainly there for whoever asked.
type span struct{ from, to int64 }

// inVain checks a client that was told that there is nothing.
func (s *scene) inVain(op *Op, key string, spans []span) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	// The client certainly waited between these two, whenever the node began to count.
	begin, end := max(op.Call, op.Return-int64(op.TTL)), min(op.Return, op.Call+int64(op.TTL))
	if time.Duration(op.Return-op.Call) < op.TTL-earliness {
		s.find("gave up early", key, "it was to wait longer", op)
	}
	covered := op.Call // until here there was always something
	for _, there := range spans {
		if min(there.to, end)-max(there.from, begin) > oversleep {
			s.find("slept", key, fmt.Sprintf("something lay there from %s to %s", seconds(there.from), seconds(there.to)), op)
			return
		}
		if there.from <= covered {
			covered = max(covered, there.to)
		}
	}
	if covered >= op.Return {
		s.find("not empty", key, "something was there all the time", op)
	}
}
