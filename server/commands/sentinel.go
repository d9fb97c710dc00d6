package commands

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// sentinelCommands returns the SENTINEL command, which presents the cluster as one master with
// replicas, and every node as a Sentinel monitoring them. See redis/src/sentinel.c:sentinelCommand.
func sentinelCommands() []command { return []command{declSentinel()} }

const sentinelGroup spec.Group = "sentinel"

const (
	errNoSuchMaster resp.Error = "ERR No such master with that name"
	errNoGoodSlave  resp.Error = "NOGOODSLAVE No suitable replica to promote"
)

func declSentinel() command {
	sub := func(name, syntax, since, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: sentinelGroup, Flags: spec.Admin | spec.NoScript | spec.Stale, Since: since,
				Cost: "O(N), where N is the number of nodes", Summary: summary,
			},
			run: func(s caller, args [][]byte, w *resp.Writer) error {
				defer s.MarkSentinelClient()
				return run(s, args, w)
			},
			Ordering: early,
		}
	}
	const name = "master-name"
	slaves := sub("SLAVES", name, "2.8.0", "Describes the followers.", withMasterName(cmdSentinelReplicas))
	slaves.Deprecated = "5.0.0; `SENTINEL REPLICAS`"
	failover := sub("FAILOVER", name, "2.8.4", "Transfers leadership to the most up-to-date voter.", clusterWide(withMasterName(cmdSentinelFailover)))
	failover.Early = false
	return command{
		Command: spec.Command{
			Name: "SENTINEL", Differs: true, Group: sentinelGroup, Since: "2.8.4", Cost: "Depends on subcommand.",
			Summary: "A container for Redis Sentinel commands.",
		},
		sub: []command{
			sub("CKQUORUM", name, "2.8.4", "Checks whether enough voters are reachable to elect a leader.", withMasterName(cmdSentinelCkquorum)),
			failover,
			sub("GET-MASTER-ADDR-BY-NAME", name, "2.8.4", "Returns the leader's host and port.", cmdSentinelAddress),
			helpCommand("SENTINEL", sentinelGroup, spec.Loading|spec.Stale, "6.2.0"),
			sub("MASTER", name, "2.8.4", "Describes the leader.", withMasterName(cmdSentinelMaster)),
			sub("MASTERS", "", "2.8.4", "Describes the leader, in a list of one.", cmdSentinelMasters),
			sub("MYID", "", "6.2.0", "Returns this node's ID in Sentinel format.", cmdClusterMyID),
			sub("REPLICAS", name, "5.0.0", slaves.Summary, withMasterName(cmdSentinelReplicas)),
			sub("SENTINELS", name, "2.8.4", "Describes the other nodes that answer SENTINEL.", withMasterName(cmdSentinelSentinels)),
			slaves,
		},
	}
}

// withMasterName wraps a handler whose first argument must be the master name.
func withMasterName(run handler) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if string(args[2]) != s.srv.SentinelName {
			return errNoSuchMaster
		}
		return run(s, args, w)
	}
}

// sentinelTopology is like awaitTopology, but names a master whenever there is a useful answer,
// because Lettuce, Redisson and fred ask only one Sentinel. Without a leader, the master is the last
// known leader. A node that was that leader itself, or has not seen one since it started, names
// another voter that forwards commands.
func (s caller) sentinelTopology() topology {
	t := s.awaitTopology()
	if t.reachable || t.leaderKnown {
		return t
	}
	i := slices.IndexFunc(t.others, func(m api.MemberStatus) bool {
		return m.ID != s.shared.NodeID && m.Voter && s.Port().ForwardsAt(m.Ports)
	})
	if i >= 0 {
		t.master, t.reachable = t.others[i], true
		t.others = slices.Delete(t.others, i, i+1)
	}
	return t
}

// cmdSentinelAddress replies null if it has no master to name. Most clients then try another
// Sentinel, whereas some give up after an error.
func cmdSentinelAddress(s caller, args [][]byte, w *resp.Writer) error {
	if string(args[2]) != s.srv.SentinelName {
		w.NullArray()
		return nil
	}
	s.delayIfLeader()
	t := s.sentinelTopology()
	if !t.reachable {
		w.NullArray()
		return nil
	}
	host, port := s.dataAddr(&t.master)
	w.Array(2)
	w.BulkString(host)
	w.BulkString(strconv.Itoa(port))
	return nil
}

// leaderReplyDelay is how long the leader delays its first Sentinel reply on a connection.
const leaderReplyDelay = 30 * time.Millisecond

// delayIfLeader delays the leader's reply so that clients choose a follower as their Sentinel.
// go-redis queries all Sentinels at once and keeps the fastest. If that node is also the master and
// dies, go-redis spends 3.5s redialing it.
func (s caller) delayIfLeader() {
	if _, isLeader, _ := s.shared.Replicator.Leader(); !isLeader || s.IsSentinelClient() || s.InExec() || len(s.sentinels()) == 0 {
		return
	}
	s.Block(func(ctx context.Context) {
		sleep.For(ctx, leaderReplyDelay)
	})
}

func cmdSentinelCkquorum(s caller, _ [][]byte, w *resp.Writer) error {
	usable, quorum := s.voters()
	if usable < quorum {
		return resp.Error(fmt.Sprintf("NOQUORUM %d usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. "+
			"Not enough available Sentinels to reach the majority and authorize a failover", usable))
	}
	w.Simple(fmt.Sprintf("OK %d usable Sentinels. Quorum and failover authorization can be reached", usable))
	return nil
}

// voters returns the number of responsive voters and the quorum size.
func (s caller) voters() (usable, quorum int) {
	all := 0
	for _, m := range s.shared.Replicator.Members() {
		all += boolToInt(m.Voter)
		usable += boolToInt(m.Voter && !isDown(&m))
	}
	return usable, all/2 + 1
}

// cmdSentinelFailover replies when the transfer completes; a real Sentinel replies when it starts.
func cmdSentinelFailover(s caller, _ [][]byte, w *resp.Writer) error {
	if usable, _ := s.voters(); usable < 2 {
		return errNoGoodSlave
	}
	return s.awaitOK(w, func(ctx context.Context) error { return s.srv.membership.Transfer(ctx, "") })
}

func cmdSentinelMaster(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.sentinelTopology()
	if !t.reachable {
		return api.ErrNoLeader
	}
	s.masterFields(&t).write(w)
	return nil
}

// cmdSentinelMasters never fails, because redis-py would not try another Sentinel after an error.
func cmdSentinelMasters(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.sentinelTopology()
	w.Array(boolToInt(t.reachable))
	if t.reachable {
		s.masterFields(&t).write(w)
	}
	return nil
}

// cmdSentinelReplicas omits followers that would answer reads with MOVED, as Sentinel omits replicas
// with replica-announced no. Clients then read from the master.
func cmdSentinelReplicas(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.sentinelTopology()
	announced := slices.DeleteFunc(t.others, func(m api.MemberStatus) bool { return !s.Port().ServesReplicaReads(m.Ports) })
	w.Array(len(announced))
	for i := range announced {
		s.replicaFields(&announced[i], &t).write(w)
	}
	return nil
}

func cmdSentinelSentinels(s caller, _ [][]byte, w *resp.Writer) error {
	others := s.sentinels()
	w.Array(len(others))
	for i := range others {
		s.sentinelFields(&others[i]).write(w)
	}
	return nil
}

// sentinels returns the other members that this client can use as Sentinels.
func (s caller) sentinels() (others []api.MemberStatus) {
	for _, m := range s.shared.Replicator.Members() {
		if _, port := s.sentinelAddr(&m); m.ID != s.shared.NodeID && !m.Older && port != 0 {
			others = append(others, m)
		}
	}
	return others
}
