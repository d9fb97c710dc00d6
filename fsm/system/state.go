// Package system is the replicated state that is not keys: the cluster's identity and
// version, its members and their addresses, its users, settings and join tokens.
package system

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// State is the replicated state that is not keys. It never changes: Apply returns a new
// one. So a State can be read without a lock. A node without a cluster has a nil *State.
type State struct {
	clusterID string
	version   uint64      // see version.go; 0 without a cluster
	members   []Member    // ordered by ID
	departed  []Departure // ordered by ID
	users     *Users      // nil until the first change of a user
	joining   *tokens     // nil while joining needs no token
	settings  []Value     // ordered by name: those that were ever set
	imports   []Import    // ordered by name
	importing ImportMode  // the strictest of theirs
}

// maxIDs is how many node ids a cluster can ever use, including the current ones. Each
// takes about 100 bytes in memory and in every snapshot. In practice no cluster reaches
// the limit. One that does accepts no more nodes: it must not forget an id, because an
// old data directory could then take part again.
const maxIDs = 1 << 16

// NewState returns the state of a snapshot. Members and departed may come in any order.
// The error says what is invalid.
func NewState(clusterID string, version uint64, members []Member, departed []Departure) (*State, error) {
	if version > feature.Newest {
		return nil, fmt.Errorf("cluster version %d, this program knows up to %d", version, feature.Newest)
	}
	if len(members)+len(departed) > maxIDs {
		return nil, fmt.Errorf("%d node ids; there are at most %d", len(members)+len(departed), maxIDs)
	}
	s := &State{clusterID: clusterID, version: version, members: slices.Clone(members), departed: slices.Clone(departed)}
	slices.SortFunc(s.members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	slices.SortFunc(s.departed, func(a, b Departure) int { return strings.Compare(a.ID, b.ID) })
	for i := range s.members {
		if s.members[i].ID == "" {
			return nil, fmt.Errorf("a member without an id")
		}
		if i > 0 && s.members[i].ID == s.members[i-1].ID {
			return nil, fmt.Errorf("member %q twice", s.members[i].ID)
		}
	}
	for i, d := range s.departed {
		if _, still := s.Member(d.ID); d.ID == "" || still || i > 0 && d.ID == s.departed[i-1].ID {
			return nil, fmt.Errorf("former member %q is one still, or twice, or has no id", d.ID)
		}
	}
	return s, nil
}

// ClusterID is the cluster's UUID, empty before it is founded.
func (s *State) ClusterID() string {
	if s == nil {
		return ""
	}
	return s.clusterID
}

// Members returns all members, ordered by id. The caller must not change the slice.
func (s *State) Members() []Member {
	if s == nil {
		return nil
	}
	return s.members
}

// Member returns the member with this id.
func (s *State) Member(id string) (Member, bool) {
	members := s.Members()
	if i, ok := find(members, id); ok {
		return members[i], true
	}
	return Member{}, false
}

// Departures returns all former members, ordered by id. The caller must not change
// the slice.
func (s *State) Departures() []Departure {
	if s == nil {
		return nil
	}
	return s.departed
}

// Departure returns the former member with this id.
func (s *State) Departure(id string) (Departure, bool) {
	departed := s.Departures()
	if i, ok := findDeparture(departed, id); ok {
		return departed[i], true
	}
	return Departure{}, false
}

// HashKey is the secret of the hash that decides the positions of keys. It follows from
// the cluster's UUID, so it is the same on all nodes of a cluster, and different in every
// cluster.
func (s *State) HashKey() [16]byte {
	if s.ClusterID() == "" {
		return [16]byte{}
	}
	sum := sha256.Sum256([]byte("raftkv hash key " + s.clusterID))
	return [16]byte(sum[:16])
}

// The system commands. Clients cannot send them: they only run in a Proposal with System
// set.
const (
	cmdClusterInit = "CLUSTER-INIT"
	cmdMemberSet   = "MEMBER-SET"
	cmdMemberLeft  = "MEMBER-LEFT"
	cmdMemberDel   = "MEMBER-DEL" // only in old logs
	cmdAudit       = "AUDIT"
)

// ClusterInit founds the cluster: it sets its UUID, and feature.First. It is refused if
// there already is another UUID.
func ClusterInit(uuid string) entry.Command { return command(cmdClusterInit, uuid) }

// MemberSet adds a member or replaces its data. It is refused if the id is in use by
// another data directory, or if it is a former member's.
func MemberSet(m Member) entry.Command {
	return command(cmdMemberSet, m.ID, m.Raft, m.RESP, m.HTTP, strconv.FormatBool(m.Learner), m.Dir)
}

// MemberLeft removes a member for good: only a newer incarnation, with another data
// directory, can be added under its id. An unknown id is not an error.
func MemberLeft(id string) entry.Command { return command(cmdMemberLeft, id) }

// Audit marks the index of the log at which the replicas compare their states. It changes
// nothing. If rebuild is not empty, the node with this id takes over the leader's state
// at this index. nonce makes the mark unique.
func Audit(nonce, rebuild string) entry.Command { return command(cmdAudit, nonce, rebuild) }

// AuditMark returns the arguments of an Audit command. ok is false for any other command.
func AuditMark(c *entry.Command) (nonce, rebuild string, ok bool) {
	if len(c.Args) != 3 || string(c.Args[0]) != cmdAudit {
		return "", "", false
	}
	return string(c.Args[1]), string(c.Args[2]), true
}

func command(words ...string) entry.Command {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	return entry.Command{Args: args}
}

// Apply returns the state after a system command. If the command cannot be done in this
// state, or this program does not know it, Apply returns the old state and an error.
func (s *State) Apply(args [][]byte) (*State, error) {
	if len(args) == 0 {
		return s, fmt.Errorf("empty system command")
	}
	name, words := string(args[0]), make([]string, len(args)-1)
	for i := range words {
		words[i] = string(args[i+1])
	}
	switch {
	case name == cmdClusterInit && len(words) == 1:
		return s.initCluster(words[0])
	case name == cmdClusterVersion && len(words) == 1:
		return s.raise(words[0])
	case name == cmdMemberSet && len(words) == 6 && isBool(words[4]):
		return s.setMember(memberOf(words))
	case name == cmdMemberLeft && len(words) == 1:
		return s.departMember(words[0]), nil
	case name == cmdMemberDel && len(words) == 1:
		// The programs that logged this did not keep the id. It must make no difference
		// whether the entry is replayed or was part of a snapshot.
		return s.dropMember(words[0]), nil
	case name == cmdAudit && len(words) == 2:
		return s, nil
	case IsUsersSet(args):
		return s.setUsers(words)
	case IsSettingsSet(args):
		return s.setSettings(words)
	}
	if next, known, err := s.applyToken(name, words); known {
		return next, err
	}
	return s, fmt.Errorf("unknown system command %s of %d words", strconv.Quote(name), len(args))
}

// memberOf reads a member from the first arguments of a command.
func memberOf(words []string) Member {
	return Member{ID: words[0], Raft: words[1], RESP: words[2], HTTP: words[3], Learner: words[4] == "true", Dir: words[5]}
}

// isBool says whether strconv.FormatBool can write this word.
func isBool(word string) bool { return word == "true" || word == "false" }

func (s *State) initCluster(uuid string) (*State, error) {
	switch have := s.ClusterID(); {
	case uuid == "":
		return s, fmt.Errorf("a cluster needs a UUID")
	case have == uuid:
		return s, nil
	case have != "":
		return s, fmt.Errorf("the cluster is %s already", have)
	}
	next := s.with(s.Members(), s.Departures())
	next.clusterID, next.version = uuid, feature.First
	return next, nil
}

func (s *State) setMember(m Member) (*State, error) {
	if m.ID == "" {
		return s, fmt.Errorf("a member needs an id")
	}
	departed := s.Departures()
	if gone, ok := s.Departure(m.ID); ok {
		if !s.Returns(gone, m.Dir) {
			return s, errors.New(IDIsSpent(m.ID, s.Version()))
		}
		i, _ := findDeparture(departed, m.ID)
		departed = slices.Delete(slices.Clone(departed), i, i+1)
	}
	members := slices.Clone(s.Members())
	i, ok := find(members, m.ID)
	switch {
	case ok && members[i].Dir != "" && members[i].Dir != m.Dir:
		return s, fmt.Errorf("node id %q is in use by another node", m.ID)
	case ok:
		members[i] = m
	case len(members)+len(departed) >= maxIDs:
		return s, fmt.Errorf("this cluster has used up its %d node ids", maxIDs)
	default:
		members = slices.Insert(members, i, m)
	}
	return s.with(members, departed), nil
}

// IDIsSpent is the message that a node cannot be added under the id of a former member,
// and what to do.
func IDIsSpent(id string, version uint64) string {
	if version >= feature.ReusedNodeIDs {
		return fmt.Sprintf("node id %q was removed from this cluster, and a data dir is used once: what it holds cannot come back; start the node with a fresh --data-dir", id)
	}
	return fmt.Sprintf("node id %q was removed from this cluster, and an id is used once in a cluster's life; start the node with another --node-id and a fresh --data-dir", id)
}

// departMember moves a member to the former members.
func (s *State) departMember(id string) *State {
	m, ok := s.Member(id)
	if !ok {
		return s
	}
	departed := s.Departures()
	i, _ := findDeparture(departed, id)
	next := s.dropMember(id)
	next.departed = slices.Insert(slices.Clone(departed), i, Departure{ID: id, Dir: m.Dir})
	return next
}

func (s *State) dropMember(id string) *State {
	i, ok := find(s.Members(), id)
	if !ok {
		return s
	}
	return s.with(slices.Delete(slices.Clone(s.members), i, i+1), s.departed)
}

func (s *State) with(members []Member, departed []Departure) *State {
	next := &State{}
	if s != nil {
		*next = *s
	}
	next.members, next.departed = members, departed
	return next
}

// find returns the index of the member with this id, or the index where it belongs.
func find(members []Member, id string) (int, bool) {
	return slices.BinarySearchFunc(members, id, func(m Member, id string) int { return strings.Compare(m.ID, id) })
}

// findDeparture does the same for former members.
func findDeparture(departed []Departure, id string) (int, bool) {
	return slices.BinarySearchFunc(departed, id, func(d Departure, id string) int { return strings.Compare(d.ID, id) })
}
