package commands

import (
	"context"
	"fmt"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file has the commands, settings and INFO fields for Redis servers that replicate from this
// node.

var declRaftWaitExport = command{
	Command: spec.Command{
		Name: "RAFT.WAITEXPORT", Syntax: "numreplicas timeout", Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0", Cost: "O(1)",
		Summary: "Waits until numreplicas Redis replicas of this node have all previously acknowledged writes, and returns how many do.",
	},
	run: cmdRaftWaitExport,
}

func cmdRaftWaitExport(s caller, args [][]byte, w *resp.Writer) error {
	want, ok := decimal.ParseInt(args[1])
	if !ok {
		return resp.ErrNotInteger
	}
	timeout, err := s.waitTimeout(args[2])
	if err != nil {
		return err
	}
	var have int64
	s.Block(func(ctx context.Context) {
		if _, err = s.shared.Replicator.FollowerBarrier(ctx); err != nil {
			return
		}
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		have = s.srv.Exports.Await(ctx, s.shared.Machine.Applied().Index, want)
	})
	if err == nil {
		w.Int(have)
	}
	return err
}

// exports writes the INFO fields for Redis servers that replicate from this node. They are not
// listed as slaves, because clients would then send reads to them.
func (r *infoReport) exports() {
	x := r.srv.Exports
	replicas, counts := x.Replicas(), x.Counts()
	r.field("connected_exports", len(replicas))
	for i, replica := range replicas {
		state := "send_bulk"
		if replica.Online {
			state = "online"
		}
		r.field(fmt.Sprintf("export%d", i), fmt.Sprintf("ip=%s,port=%d,state=%s,offset=%d,lag=%d,unread=%d,target=%s,dropped_expiry=%d",
			replica.Host, replica.Port, state, replica.Index, seconds(replica.Silence), replica.Unread, replica.Target, replica.Dropped))
	}
	r.field("export_sync_full", counts.Full)
	r.field("export_sync_partial_ok", counts.Continued)
	if err := x.Rejection(); err != nil { // clients parse a value containing '=' as a field list
		r.field("export_refused", strings.ReplaceAll(err.Error(), "=", `\x3d`))
	}
	r.field("changes_readers", counts.Readers)
	r.field("changes_oldest_index", x.Oldest())
}
