package commands

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// sentinelCommands show the nodes as one master with its replicas, and each node as a Sentinel
// that watches them. Source: redis/src/sentinel.c:sentinelCommand.
func sentinelCommands() []command { return []command{declSentinel()} }

// DefaultSentinelName is the master's name in most examples of clients.
const DefaultSentinelName = "mymaster"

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
				defer s.UsesSentinel()
				return run(s, args, w)
			},
		}
	}
	const name = "master-name"
	slaves := sub("SLAVES", name, "2.8.0", "Describes the nodes that do not lead.", named(cmdSentinelReplicas))
	slaves.Deprecated = "5.0.0; `SENTINEL REPLICAS`"
	return command{
		Command: spec.Command{
			Name: "SENTINEL", Differs: true, Group: sentinelGroup, Since: "2.8.4", Cost: "Depends on subcommand.",
			Summary: "A container for the questions that clients ask a Redis Sentinel.",
		},
		sub: []command{
			sub("CKQUORUM", name, "2.8.4", "Says whether enough voters answer to elect a leader.", named(cmdSentinelCkquorum)),
			sub("FAILOVER", name, "2.8.4", "Hands leadership to the most up-to-date voter.", forAll(named(cmdSentinelFailover))),
			sub("GET-MASTER-ADDR-BY-NAME", name, "2.8.4", "Returns the leader's host and port.", cmdSentinelAddress),
			helpCommand("SENTINEL", sentinelGroup, spec.Loading|spec.Stale, "6.2.0"),
			sub("MASTER", name, "2.8.4", "Describes the leader.", named(cmdSentinelMaster)),
			sub("MASTERS", "", "2.8.4", "Describes the leader, in a list of one.", cmdSentinelMasters),
			sub("MYID", "", "6.2.0", "Returns this node's id, in the form of a Sentinel.", cmdClusterMyID),
			sub("REPLICAS", name, "5.0.0", slaves.Summary, named(cmdSentinelReplicas)),
			sub("SENTINELS", name, "2.8.4", "Describes the other nodes that answer SENTINEL.", named(cmdSentinelSentinels)),
			slaves,
		},
	}
}

// named is run for a subcommand whose argument must be the master's name.
func named(run handler) handler {
	return func(s caller, args [][]byte, w *resp.Writer) error {
		if string(args[2]) != s.srv.SentinelName {
			return errNoSuchMaster
		}
		return run(s, args, w)
	}
}

// refer tells the living ones among some nodes to expect the client.
func (s caller) refer(as api.Referral, nodes ...api.MemberStatus) {
	var ids []string
	for i := range nodes {
		if m := &nodes[i]; !down(m) && !m.Older {
			ids = append(ids, m.ID)
		}
	}
	if host := s.Host(); host != "" {
		s.srv.Cluster.Refer(s.Context(), ids, host, as)
	}
}

// cmdSentinelAddress answers null without a leader. Every client asks another Sentinel then,
// while some give up after an error.
func cmdSentinelAddress(s caller, args [][]byte, w *resp.Writer) error {
	if string(args[2]) != s.srv.SentinelName {
		w.NullArray()
		return nil
	}
	s.letFollowersAnswer()
	t := s.settled()
	if !t.servable() {
		w.NullArray()
		return nil
	}
	s.refer(api.AsMaster, t.master)
	host, port := s.watched(&t.master)
	w.Array(2)
	w.BulkString(host)
	w.BulkString(strconv.Itoa(port))
	return nil
}

// headStart is how much later than a follower the leader answers a connection's first question.
const headStart = 30 * time.Millisecond

// letFollowersAnswer keeps the leader from becoming a client's Sentinel. go-redis asks all at once
// and stays with the first that answers. If that one dies with the master, it dials it for 3.5 s.
func (s caller) letFollowersAnswer() {
	if _, leads, _ := s.Replicator.Leader(); !leads || s.UsedSentinel() || s.InExec() || len(s.sentinels()) == 0 {
		return
	}
	s.Block(func(ctx context.Context) {
		select {
		case <-time.After(headStart):
		case <-ctx.Done():
		}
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

// voters returns how many voters answer, and how many are a majority.
func (s caller) voters() (usable, quorum int) {
	all := 0
	for _, m := range s.Replicator.Members() {
		all += bit(m.Voter)
		usable += bit(m.Voter && !down(&m))
	}
	return usable, all/2 + 1
}

// cmdSentinelFailover answers when the other node leads; a Sentinel answers when it begins.
func cmdSentinelFailover(s caller, _ [][]byte, w *resp.Writer) error {
	if usable, _ := s.voters(); usable < 2 {
		return errNoGoodSlave
	}
	return s.change(w, func(ctx context.Context) error { return s.srv.Cluster.Transfer(ctx, "") })
}

func cmdSentinelMaster(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.settled()
	if !t.reachable {
		return api.ErrNoLeader
	}
	s.writeMaster(w, &t)
	return nil
}

// cmdSentinelMasters never fails: redis-py would not ask another Sentinel.
func cmdSentinelMasters(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.settled()
	w.Array(bit(t.reachable))
	if t.reachable {
		s.writeMaster(w, &t)
	}
	return nil
}

func (s caller) writeMaster(w *resp.Writer, t *topology) {
	if t.known {
		s.refer(api.AsMaster, t.master)
	}
	s.masterFields(t).write(w)
}

func cmdSentinelReplicas(s caller, _ [][]byte, w *resp.Writer) error {
	t := s.settled()
	s.refer(api.AsReplica, t.others...)
	w.Array(len(t.others))
	for i := range t.others {
		s.replicaFields(&t.others[i], &t).write(w)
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

// sentinels are the other members that the client can ask.
func (s caller) sentinels() (others []api.MemberStatus) {
	for _, m := range s.Replicator.Members() {
		if _, port := s.asked(&m); m.ID != s.NodeID && !m.Older && port != 0 {
			others = append(others, m)
		}
	}
	return others
}
