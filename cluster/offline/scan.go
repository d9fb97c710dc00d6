package offline

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/describe"
	"github.com/raftkv/raftkv/cluster/poison"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
)

// logScan is the result of reading the log without applying it.
type logScan struct {
	// lastWrite is the last entry with a client command, and lastKeptWrite the last such entry that
	// the plan keeps. A leader logs client commands only after applying all earlier entries.
	lastWrite, lastKeptWrite uint64
	skipped                  []skippedEntry
	droppedCommands          int // client commands after Plan.Until
	shards                   shardScan
}

type skippedEntry struct {
	index    uint64
	commands int // all commands, counted as in the output of raftkv log
	writes   int // commands other than evictions
	summary  string
}

// checkPlan validates the plan against the log and describes the omissions in r.Notes. It returns a
// *poison.Error if the plan keeps an entry that has crashed this node.
func (r *Recovery) checkPlan() (*logScan, error) {
	p, last := &r.plan, r.Report.Last().Index
	if p.Until > last {
		return nil, fmt.Errorf("--until %d: the log of %s ends at entry %d; nothing was changed", p.Until, r.Report.NodeID, last)
	}
	if err := r.chooseBase(); err != nil {
		return nil, err
	}
	s := &logScan{shards: shardScan{accepted: make(map[uint64]bool)}}
	if err := r.eachEntry(func(l *raft.Log) error { return r.scanEntry(s, l) }); err != nil {
		return nil, err
	}
	for _, skip := range p.Skip {
		if err := r.checkSkip(s, skip); err != nil {
			return nil, fmt.Errorf("--skip %s: %w; nothing was changed", skip, err)
		}
	}
	if p.Until > 0 {
		r.notef("Entries after %d are dropped, including %s from clients, whether acknowledged or not.", p.Until, describe.Count(s.droppedCommands, "command"))
	}
	return s, nil
}

func (r *Recovery) scanEntry(s *logScan, l *raft.Log) error {
	p := &r.plan
	if l.Index <= r.base.Index || l.Type != raft.LogCommand {
		return nil
	}
	if suspect := r.Report.Crashes.Suspect; suspect.Entry == (poison.Entry{Index: l.Index, Term: l.Term}) &&
		(suspect.Crashes > 0 || suspect.Poisonous()) && p.keeps(l.Index) && !p.skipsIn(l.Index) && p.Retry != l.Index {
		return poison.NewError(suspect, l.Data, r.dir)
	}
	if !p.Edits() {
		return nil
	}
	b, err := entry.Decode(l.Data)
	if err != nil { // the plan must omit this entry, or check would have reported it
		s.skipped = append(s.skipped, skippedEntry{index: l.Index, summary: "it cannot be decoded"})
		return nil
	}
	s.shards.add(p, l.Index, b)
	all, writes, clients := countCommands(b)
	if clients > 0 {
		s.lastWrite = l.Index
	}
	switch {
	case p.Until > 0 && l.Index > p.Until:
		s.droppedCommands += clients
	case p.skipsIn(l.Index):
		summary, _ := describe.Summary(b)
		s.skipped = append(s.skipped, skippedEntry{l.Index, all, writes, summary})
	}
	if clients > 0 && p.keeps(l.Index) {
		s.lastKeptWrite = l.Index
	}
	return nil
}

// countCommands returns the number of commands in a batch: in total, excluding evictions, and from
// clients.
func countCommands(b *entry.Batch) (all, writes, clients int) {
	for i := range b.Proposals {
		p := &b.Proposals[i]
		all += len(p.Commands)
		if !evict.IsProposal(p) {
			writes += len(p.Commands)
		}
		if _, chunk := chunk.Of(p); chunk || !p.System {
			clients += len(p.Commands)
		}
	}
	return all, writes, clients
}

func (r *Recovery) checkSkip(s *logScan, skip Skip) error {
	at := slices.IndexFunc(s.skipped, func(e skippedEntry) bool { return e.index == skip.Index })
	switch last := r.Report.Last().Index; {
	case skip.Index > last:
		return fmt.Errorf("the log of %s ends at entry %d; recover the node with the longest log", r.Report.NodeID, last)
	case r.plan.Until > 0 && skip.Index > r.plan.Until:
		return fmt.Errorf("--until %d already drops that entry", r.plan.Until)
	case at < 0:
		return fmt.Errorf("entry %d is an internal Raft entry and has no commands; see raftkv log", skip.Index)
	}
	e := s.skipped[at]
	switch {
	case skip.Last > e.commands:
		return fmt.Errorf("entry %d has %s; see raftkv log", e.index, describe.Count(e.commands, "command"))
	case !skip.whole():
		r.notef("Commands %s are skipped, out of %d in that entry (%s).", skip, e.commands, e.summary)
	case e.writes > 1 && r.wasApplied(s, e.index):
		return fmt.Errorf("a node has applied entry %[1]d, so its %[2]d commands (%[3]s) may have been acknowledged; "+
			"list them with raftkv log --data-dir %[4]s --from %[1]d --to %[1]d, and specify which to skip, as in --skip %[1]d.1 or --skip %[1]d.1-%[2]d",
			e.index, e.commands, e.summary, r.dir)
	case e.writes > 1:
		r.notef("Entry %d is skipped (%s). Its %d commands were not acknowledged, unless some node has applied it; in that case, skip only the bad commands, as in --skip %[1]d.1.",
			e.index, e.summary, e.commands)
	default:
		r.notef("Entry %d is skipped (%s).", e.index, e.summary)
	}
	return nil
}

// wasApplied reports whether there is evidence that some node finished applying an entry.
func (r *Recovery) wasApplied(s *logScan, index uint64) bool {
	return s.lastWrite > index || max(r.Report.applied(), r.othersApplied) >= index
}

// applied returns an index that the node has certainly applied.
func (r *Report) applied() uint64 {
	if len(r.Snapshots) == 0 {
		return r.Crashes.Applied
	}
	return max(r.Crashes.Applied, r.Snapshots[0].Index)
}

func (r *Recovery) notef(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}
