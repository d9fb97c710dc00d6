package system

import (
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// since returns the version that introduced a system command. Below feature.Access, its
// commands are not logged any more (Admits). But they count if they are in the log,
// because programs that did not check this have logged them at the first version. Apply
// must also refuse later commands below their version, as older programs do.
func since(name string) uint64 {
	switch name {
	case cmdUsersSet, cmdTokenAdd, cmdTokensOff, cmdMemberAdmit:
		return feature.Access
	case cmdSettingsSet:
		return feature.Settings
	case CmdEvict:
		return feature.Eviction
	}
	return feature.First
}

// CmdEvict is the name of the command that evicts keys. The Machine runs it: it is about keys.
const CmdEvict = "EVICT"

const cmdClusterVersion = "CLUSTER-VERSION"

// ClusterVersion raises the cluster version. It is refused if that would lower it.
func ClusterVersion(n uint64) entry.Command {
	return command(cmdClusterVersion, strconv.FormatUint(n, 10))
}

// RaisesTo returns the version that a ClusterVersion sets, or 0 for any other command.
func RaisesTo(c *entry.Command) uint64 {
	if len(c.Args) != 2 || string(c.Args[0]) != cmdClusterVersion {
		return 0
	}
	n, err := strconv.ParseUint(string(c.Args[1]), 10, 16)
	if err != nil {
		return 0
	}
	return n
}

// Version is the cluster version, 0 before the cluster is founded.
func (s *State) Version() uint64 {
	if s == nil {
		return 0
	}
	return s.version
}

// Effective is the version that decides what commands do. Without a cluster it is the
// newest one: there are no other nodes to agree with, and no log has a command before the
// one that founds the cluster.
func (s *State) Effective() uint64 {
	if v := s.Version(); v != 0 {
		return v
	}
	return feature.Newest
}

// HasAccess says whether the cluster can have users and join tokens.
func (s *State) HasAccess() bool { return s.Effective() >= feature.Access }

// Admits returns an error if a system command with these arguments is too new for the
// cluster and must not be logged yet. The text is for the person who asked.
func (s *State) Admits(args [][]byte) error {
	if len(args) == 0 {
		return nil
	}
	needs := since(string(args[0]))
	if IsSettingsSet(args) {
		for i := 1; i < len(args); i += 2 {
			needs = max(needs, settingSince(string(args[i])))
		}
	}
	if needs > s.Effective() {
		return fmt.Errorf("this needs all nodes to run a version of raftkv that knows cluster version %d, and the cluster is at %d: upgrade the nodes that know less in RAFT.STATUS", needs, s.Version())
	}
	return nil
}

// raise applies a ClusterVersion. The error is entry.ErrVersion if this program does not
// know the version. Then the program must stop.
func (s *State) raise(word string) (*State, error) {
	n, err := strconv.ParseUint(word, 10, 16)
	switch have := s.Version(); {
	case err != nil || n == 0:
		return s, fmt.Errorf("%s is not a cluster version", strconv.Quote(word))
	case have == 0:
		return s, fmt.Errorf("there is no cluster yet")
	case n > feature.Newest:
		return s, fmt.Errorf("%w: cluster version %d, this program knows up to %d", entry.ErrVersion, n, feature.Newest)
	case n < have:
		return s, fmt.Errorf("the cluster is at version %d already", have)
	case n == have:
		return s, nil
	}
	next := s.with(s.Members(), s.Departures())
	next.version = n
	return next, nil
}
