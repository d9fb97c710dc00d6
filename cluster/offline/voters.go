package offline

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/transport"
)

// Around is what is known of the other members besides what the directory says.
type Around struct {
	Ask []string // more addresses where a member may live
	// Foreign are addresses where something else answers by now. It counts as nobody,
	// unless it speaks as nodes do: then it may be a member.
	Foreign []string
	// Compare are the data directories of other members. None may have a longer log.
	Compare []string
	// TLS is what this node spoke with the others; nil is plaintext.
	TLS *transport.TLS
}

// askAround asks who lives, and returns an error if a majority does. What answers without
// saying who it is counts as the voter of that address: if it were taken for dead and is not,
// it could form the old majority beside the new cluster.
func (r *Recovery) askAround(ctx context.Context, around Around) error {
	owners := r.owners(around.Ask)
	found, err := whoLives(ctx, r.Report.NodeID, around.TLS, slices.Sorted(maps.Keys(owners)))
	if err != nil {
		return err
	}
	alive, nameless := map[string]string{}, []string{}
	for addr, peer := range found {
		switch {
		case peer.ID == "":
			if owners[addr] != "" && (peer.node || !slices.Contains(around.Foreign, addr)) {
				nameless = append(nameless, addr)
			}
		case peer.Cluster != r.Report.ClusterID:
		case peer.ID == r.Report.NodeID:
			return fmt.Errorf("a node runs at %s under this node's id, %s, in the same cluster: this data dir is a copy of another one; nothing was changed", addr, peer.ID)
		case slices.Contains(r.Report.Configuration.Voters, peer.ID):
			alive[peer.ID] = addr
		}
	}
	nameless = slices.DeleteFunc(nameless, func(addr string) bool { return alive[owners[addr]] != "" })
	for _, addr := range nameless {
		alive[owners[addr]] = addr + ", which does not say who it is"
	}
	slices.Sort(nameless)
	return r.judge(alive, wayOut(found, nameless))
}

// owners are the addresses to ask. Each has the other voter that is known to have it, or "".
// An address that was asked for and that nobody is known to have stands for a voter, too.
func (r *Recovery) owners(ask []string) map[string]string {
	owners := map[string]string{}
	note := func(id, addr string) {
		voter := id != r.Report.NodeID && slices.Contains(r.Report.Configuration.Voters, id)
		switch old := owners[addr]; {
		case addr == "":
		case voter && (old == "" || id < old):
			owners[addr] = id
		default:
			owners[addr] = old
		}
	}
	for _, m := range r.machine.Members() {
		note(m.ID, m.Raft)
	}
	for id, addr := range r.Report.Addresses {
		note(id, addr)
	}
	for _, addr := range ask {
		if addr != "" && owners[addr] == "" {
			owners[addr] = addr
		}
	}
	return owners
}

// wayOut says what to do about what answers and does not say who it is.
func wayOut(found map[string]answer, nameless []string) string {
	var ways, others []string
	for _, addr := range nameless {
		var refused *transport.HandshakeError
		switch who := found[addr]; {
		case errors.As(who.why, &refused) && refused.Reason == transport.RefusedNoTLS:
			ways = append(ways, fmt.Sprintf("%s is a node that speaks TLS: name the certificate that this node used, with --tls-cert-file, --tls-key-file and --tls-ca-cert-file, or with --config and its settings file", addr))
		case who.node:
			ways = append(ways, fmt.Sprintf("%s is a node: %v; stop it, or start this node instead", addr, who.why))
		default:
			ways = append(ways, who.why.Error())
			others = append(others, addr)
		}
	}
	if len(others) > 0 {
		ways = append(ways, "a node that hangs may answer like that: stop it or start this node instead; if it is not a member, name it with --foreign "+strings.Join(others, ","))
	}
	return strings.Join(ways, "; ")
}

// judge returns an error if this node and those that live are a majority. wayOut is about
// those that do not say who they are. It is empty if there are none.
func (r *Recovery) judge(alive map[string]string, wayOut string) error {
	voters, me := r.Report.Configuration.Voters, r.Report.NodeID
	r.Alive = nil
	for id, addr := range alive {
		r.Alive = append(r.Alive, id+" at "+addr)
	}
	slices.Sort(r.Alive)
	votes := len(alive)
	if slices.Contains(voters, me) {
		votes++
	}
	quorum := len(voters)/2 + 1
	switch {
	case r.plan.Edits() && len(alive) > 0: // a running node's log may still grow, and may be the longest
		if wayOut != "" {
			wayOut = "; " + wayOut
		}
		return fmt.Errorf("other voters still run (%s): stop all nodes first%s; nothing was changed", strings.Join(r.Alive, ", "), wayOut)
	case r.plan.Edits(), votes < quorum:
		return nil
	case len(alive) == 0:
		return fmt.Errorf("%s is the only voter of its cluster: there is nothing to recover from, start it; nothing was changed", me)
	case wayOut != "":
		return fmt.Errorf("a quorum may be reached: with this node, what answered is enough of %d voters (%s); %s; nothing was changed",
			len(voters), strings.Join(r.Alive, "; "), wayOut)
	}
	return fmt.Errorf("a quorum can be reached: %d of %d voters answered (%s), and with this node they are enough; start this node instead, nothing was changed",
		len(alive), len(voters), strings.Join(r.Alive, ", "))
}
