package inspect

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// logInterval is the time between the diagnoses that feed the log.
const logInterval = 10 * time.Second

// logFindings logs the cluster's findings while this node leads or no node does. Followers stay
// silent otherwise, so that each finding is logged once.
func (in *Inspector) logFindings(ctx context.Context) {
	l := findingLog{log: in.cfg.Log}
	for in.cfg.Await(ctx, logInterval); ctx.Err() == nil; in.cfg.Await(ctx, logInterval) {
		if _, self, known := in.cfg.Cluster.Leader(); known && !self && !l.hasOpen() {
			l.seen = nil
			continue
		}
		diagnose := in.DiagnoseGroup
		if in.cfg.Sharding().Group == shard.Home { // if every group asked all others, idle traffic would be quadratic
			diagnose = in.Diagnose
		}
		if r := diagnose(); ctx.Err() == nil {
			l.update(&r)
		}
	}
}

// findingLog logs a finding when two diagnoses in a row contain it, and again when it is resolved.
// The delay hides elections and rolling restarts.
type findingLog struct {
	log  *slog.Logger
	seen map[findingID]bool // the last diagnosis's findings; true once logged
}

type findingID struct {
	code  diagnosis.Code
	nodes string // or the name of a group
}

func (l *findingLog) hasOpen() bool {
	for _, logged := range l.seen {
		if logged {
			return true
		}
	}
	return false
}

func (l *findingLog) update(r *diagnosis.Report) {
	current := map[findingID]bool{}
	for _, f := range r.Findings {
		if f.Severity == diagnosis.Notice {
			continue
		}
		id := findingID{f.Code, cmp.Or(f.Group, strings.Join(f.Nodes, " "))}
		logged, seen := l.seen[id]
		if current[id] = seen; seen && !logged {
			l.log.Warn("cluster is "+string(r.Verdict), "finding", f.Code, "cause", f.Cause, "next", f.Next)
		}
	}
	for id, logged := range l.seen {
		if _, open := current[id]; logged && !open {
			l.log.Info("finding resolved", "finding", id.code, "nodes", id.nodes, "verdict", r.Verdict)
		}
	}
	l.seen = current
}
