package system

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// minVersion returns the cluster version that introduced a system command. CheckSupported keeps the
// command out of the log below that version.
//
// Apply must also reject the command below that version, as older binaries do. The feature.Access
// commands are the exception: early binaries logged them at version 1, so they always take effect.
func minVersion(name string) uint64 {
	switch name {
	case cmdUsersSet, cmdTokenAdd, cmdTokensOff, cmdMemberAdmit:
		return feature.Access
	case cmdSettingsSet:
		return feature.Settings
	case CmdCommon, shard.CommandName:
		return feature.Sharding
	case CmdEvict:
		return feature.Eviction
	case cmdNoticeDone:
		return feature.Promotion
	case cmdFormerDel:
		return feature.Timelines
	case cmdConfigRecord:
		return feature.ConfigEdits
	}
	return feature.First
}

// CmdEvict is the system command that evicts keys. The Machine applies it, not State.
const CmdEvict = "EVICT"

const cmdClusterVersion = "CLUSTER-VERSION"

// ClusterVersion returns a command that raises the cluster version to n. It fails if n is lower
// than the current version.
func ClusterVersion(n uint64) entry.Command {
	return command(cmdClusterVersion, strconv.FormatUint(n, 10))
}

// RaisesTo returns the version that a ClusterVersion command sets, or 0 for any other command.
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

// Version returns the cluster version, or 0 before bootstrap.
func (s *State) Version() uint64 {
	if s == nil {
		return 0
	}
	return s.version
}

// Effective returns the version that governs command behavior. Before bootstrap it is
// feature.Newest, because there are no replicas to agree with and no logged commands.
func (s *State) Effective() uint64 {
	if v := s.Version(); v != 0 {
		return v
	}
	return feature.Newest
}

// HasAccess reports whether the cluster version supports users and join tokens.
func (s *State) HasAccess() bool { return s.Effective() >= feature.Access }

// CheckSupported returns an error, worded for the client, if a system command is too new for the
// cluster version and must not be logged.
func (s *State) CheckSupported(args [][]byte) error {
	if len(args) == 0 {
		return nil
	}
	needs := minVersion(string(args[0]))
	if IsSettingsSet(args) {
		for i := 1; i < len(args); i += 2 {
			v := Value{Name: string(args[i])}
			v.N, _ = strconv.ParseInt(string(args[i+1]), 10, 64) // Apply rejects a malformed value
			needs = max(needs, settingMinVersion(v.Name), v.rangeMinVersion())
		}
	}
	if needs > s.Effective() {
		return errors.New(feature.Unavailable(needs, s.Version()))
	}
	return nil
}

// raiseVersion applies a ClusterVersion command. If this binary does not support the version, the error
// wraps entry.ErrVersion and the node must stop.
func (s *State) raiseVersion(word string) (*State, error) {
	n, err := strconv.ParseUint(word, 10, 16)
	switch have := s.Version(); {
	case err != nil || n == 0:
		return s, fmt.Errorf("%s is not a cluster version", strconv.Quote(word))
	case have == 0:
		return s, fmt.Errorf("there is no cluster yet")
	case n > feature.Newest:
		return s, fmt.Errorf("%w: cluster version %d, but this binary supports up to %d", entry.ErrVersion, n, feature.Newest)
	case n < have:
		return s, fmt.Errorf("the cluster is at version %d already", have)
	case n == have:
		return s, nil
	}
	next := s.clone()
	next.version = n
	return next, nil
}
