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

// PeerOptions is what the operator knows about the other members.
type PeerOptions struct {
	Ask []string // additional addresses to probe
	// Foreign lists addresses now used by other services. Whatever answers there is ignored, unless
	// it speaks the node protocol.
	Foreign []string
	// Compare lists other members' data directories. None may have a more up-to-date log.
	Compare []string
	// TLS is the node's peer TLS configuration, or nil for plaintext.
	TLS *transport.TLS
}

// checkVoters probes the other voters and returns an error if recovery is unsafe or unnecessary. An
// unidentified listener counts as the voter at that address: a voter wrongly presumed dead could
// keep the old cluster alive alongside the new.
func (r *Recovery) checkVoters(ctx context.Context, peers PeerOptions) error {
	if r.Report.id.Successor != nil { // its peers are retired too, or will be
		return nil
	}
	owners := r.votersByAddr(peers.Ask)
	id, err := r.Report.id.OpenSecrets(r.plan.Keys)
	if err != nil {
		return err
	}
	found, err := probeAll(ctx, id, peers.TLS, slices.Sorted(maps.Keys(owners)))
	if err != nil {
		return err
	}
	alive, unidentified := map[string]string{}, []string{}
	for addr, peer := range found {
		switch {
		case peer.ID == "":
			if owners[addr] != "" && (peer.isNode || !slices.Contains(peers.Foreign, addr)) {
				unidentified = append(unidentified, addr)
			}
		case peer.Cluster != r.Report.ClusterID:
		case peer.ID == r.Report.NodeID:
			return fmt.Errorf("this data dir is a copy: the original is running at %s as node %s; nothing was changed", addr, peer.ID)
		case slices.Contains(r.Report.Configuration.Voters, peer.ID):
			alive[peer.ID] = addr
		}
	}
	unidentified = slices.DeleteFunc(unidentified, func(addr string) bool { return alive[owners[addr]] != "" })
	for _, addr := range unidentified {
		alive[owners[addr]] = addr + ", unidentified"
	}
	slices.Sort(unidentified)
	return r.checkQuorum(alive, remedies(found, unidentified))
}

// votersByAddr returns the addresses to probe, each mapped to the ID of the voter known at that
// address, or to "" if there is none. An address in extra that has no known voter is assumed to be
// a voter, with the address as its ID.
func (r *Recovery) votersByAddr(extra []string) map[string]string {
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
	for _, addr := range extra {
		if addr != "" && owners[addr] == "" {
			owners[addr] = addr
		}
	}
	return owners
}

// remedies explains what to do about unidentified listeners.
func remedies(found map[string]probeResult, unidentified []string) string {
	var advice, others []string
	for _, addr := range unidentified {
		var refused *transport.HandshakeError
		switch result := found[addr]; {
		case errors.As(result.err, &refused) && refused.Reason == transport.RefusedNoTLS:
			advice = append(advice, fmt.Sprintf("%s is a node that requires TLS: specify this node's certificate with --tls-cert-file, --tls-key-file and --tls-ca-cert-file, or with --config and its settings file", addr))
		case result.isNode:
			advice = append(advice, fmt.Sprintf("%s is a node: %v; stop it, or start this node instead", addr, result.err))
		default:
			advice = append(advice, result.err.Error())
			others = append(others, addr)
		}
	}
	if len(others) > 0 {
		advice = append(advice, "this may be a stalled node: stop it or start this node instead; if it is not a member, exclude it with --foreign "+strings.Join(others, ","))
	}
	return strings.Join(advice, "; ")
}

// checkQuorum returns an error if this node and the live voters form a quorum, or if the plan edits
// the log while any voter is alive. remedy is the advice on unidentified listeners, if any.
func (r *Recovery) checkQuorum(alive map[string]string, remedy string) error {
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
	case r.IsBesideCluster(): // the live voters refuse this log, so it is part of no quorum with them
		return nil
	case r.plan.Edits() && len(alive) > 0: // a running node's log may still grow and become the longest
		if remedy != "" {
			remedy = "; " + remedy
		}
		return fmt.Errorf("other voters are still running (%s): stop all nodes first%s; nothing was changed", strings.Join(r.Alive, ", "), remedy)
	case r.plan.Edits(), votes < quorum, len(alive) == 0: // for the last, see checkSoleVoter
		return nil
	case remedy != "":
		return fmt.Errorf("a quorum may still be available: this node and the peers that answered are a majority of %d voters (%s); %s; nothing was changed",
			len(voters), strings.Join(r.Alive, "; "), remedy)
	}
	return fmt.Errorf("a quorum is still available: %d of %d voters answered (%s), and with this node they form a majority; start this node instead; nothing was changed",
		len(alive), len(voters), strings.Join(r.Alive, ", "))
}

// IsBesideCluster reports whether the node has forked from a cluster that still runs. The recovered node is then a
// copy to inspect, and replaces nothing.
func (r *Recovery) IsBesideCluster() bool { return r.Report.forkIndex > 0 && len(r.Alive) > 0 }
