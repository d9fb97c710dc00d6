// Package system holds the replicated cluster metadata: identity, version, members, users,
// settings, join tokens and imports. It knows nothing of keys.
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
	"github.com/raftkv/raftkv/fsm/shard"
)

// State is the cluster metadata. It is immutable, so it can be read without a lock; Apply returns a
// new State. A nil *State is valid and represents a node without a cluster.
type State struct {
	clusterID  string
	version    uint64       // 0 before bootstrap
	members    []Member     // ordered by ID
	departed   []Departure  // ordered by ID
	users      *Users       // nil until a user is changed
	joinTokens *tokens      // nil if joining needs no token
	settings   []Value      // explicitly set, ordered by name
	imports    []Import     // ordered by name
	importing  ImportMode   // strictest mode in imports
	shards     *shard.State // nil if the cluster was never sharded
	promotion  *Promotion   // nil unless the cluster has replaced another
	timeline   Timeline     // zero below feature.Timelines
	configs    *Configs     // nil until a member records its configuration
}

// maxIDs caps the node IDs that a cluster can ever use. Each costs about 100 bytes in memory and in
// every snapshot. At the limit the cluster rejects new nodes, because forgetting an ID would let an
// old data directory rejoin.
const maxIDs = 1 << 16

// NewState validates the contents of a snapshot and returns the State. members and departed may be
// in any order.
func NewState(clusterID string, version uint64, members []Member, departed []Departure) (*State, error) {
	if version > feature.Newest {
		return nil, fmt.Errorf("cluster version %d, but this binary supports up to %d", version, feature.Newest)
	}
	if len(members)+len(departed) > maxIDs {
		return nil, fmt.Errorf("too many node IDs: %d (limit %d)", len(members)+len(departed), maxIDs)
	}
	s := &State{clusterID: clusterID, version: version, members: slices.Clone(members), departed: slices.Clone(departed)}
	slices.SortFunc(s.members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	slices.SortFunc(s.departed, func(a, b Departure) int { return strings.Compare(a.ID, b.ID) })
	for i := range s.members {
		if s.members[i].ID == "" {
			return nil, fmt.Errorf("member has an empty node ID")
		}
		if i > 0 && s.members[i].ID == s.members[i-1].ID {
			return nil, fmt.Errorf("duplicate member %q", s.members[i].ID)
		}
	}
	for i, d := range s.departed {
		if _, isMember := s.Member(d.ID); d.ID == "" || isMember || i > 0 && d.ID == s.departed[i-1].ID {
			return nil, fmt.Errorf("former member %q is a current member, a duplicate, or has an empty ID", d.ID)
		}
	}
	return s, nil
}

// ClusterID returns the cluster UUID, or "" before bootstrap.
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
	if i, ok := findMember(members, id); ok {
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

// HashID returns the UUID from which the hash key derives.
func (s *State) HashID() string {
	switch shards, promotion := s.Shards(), s.Promotion(); {
	case shards != nil && shards.Cluster != "": // all groups use the same key
		return shards.Cluster
	case promotion != nil:
		return promotion.HashID
	}
	return s.ClusterID()
}

// HashKey returns the secret for hashing keys. It is equal within a cluster, and differs between
// unrelated clusters.
func (s *State) HashKey() [16]byte {
	if s.ClusterID() == "" {
		return [16]byte{}
	}
	sum := sha256.Sum256([]byte("raftkv hash key " + s.HashID()))
	return [16]byte(sum[:16])
}

// System commands. They run only in a Proposal with System set, which clients cannot send.
const (
	cmdClusterInit = "CLUSTER-INIT"
	cmdMemberSet   = "MEMBER-SET"
	cmdMemberLeft  = "MEMBER-LEFT"
	cmdMemberDel   = "MEMBER-DEL" // only in old logs
	cmdAudit       = "AUDIT"
)

// ClusterInit returns the command that bootstraps a cluster at feature.First. It fails if the
// cluster already has another UUID.
func ClusterInit(uuid string) entry.Command { return command(cmdClusterInit, uuid) }

// MemberSet returns a command that adds or updates a member. It fails if the ID belongs to another
// data directory, or to a former member that may not rejoin.
func MemberSet(m Member) entry.Command {
	return command(cmdMemberSet, m.ID, m.Raft, m.RESP, m.HTTP, strconv.FormatBool(m.Learner), m.Dir)
}

// MemberLeft returns a command that removes a member permanently; only a newer incarnation can
// reuse its ID. An unknown ID is not an error.
func MemberLeft(id string) entry.Command { return command(cmdMemberLeft, id) }

// Audit returns a no-op command that marks the log index at which replicas compare their states. If
// rebuild is not empty, the node with that ID adopts the leader's state at this index. nonce makes
// the mark unique.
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

// Apply returns the state after a system command. If the command is invalid or unknown, Apply
// returns s and an error.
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
		return s.raiseVersion(words[0])
	case name == cmdMemberSet && len(words) == 6 && isBool(words[4]):
		return s.setMember(memberOf(words))
	case name == cmdMemberLeft && len(words) == 1:
		return s.departMember(words[0]), nil
	case name == cmdMemberDel && len(words) == 1:
		// The binaries that logged this command did not record a Departure, and replaying the entry
		// must give the same state as their snapshots.
		return s.dropMember(words[0]), nil
	case name == cmdAudit && len(words) == 2:
		return s, nil
	case name == cmdNoticeDone && len(words) == 2 && (s.Promotion() != nil || s.Version() >= feature.Timelines):
		return s.endNotice(words[0], words[1]), nil
	case name == cmdFormerDel && len(words) == 1 && s.Version() >= feature.Timelines:
		return s.dropFormer(words[0]), nil
	case IsUsersSet(args):
		return s.setUsers(words)
	case IsSettingsSet(args):
		return s.setSettings(words)
	case isConfigRecord(args) && s.hasConfigs():
		return s.recordConfig(words[0], words[1:])
	}
	if next, known, err := s.applyToken(name, words); known {
		return next, err
	}
	return s, fmt.Errorf("unknown system command %s of %d words", strconv.Quote(name), len(args))
}

// memberOf parses a member from the leading arguments of a command.
func memberOf(words []string) Member {
	return Member{ID: words[0], Raft: words[1], RESP: words[2], HTTP: words[3], Learner: words[4] == "true", Dir: words[5]}
}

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
	next := s.clone()
	next.clusterID, next.version = uuid, feature.First
	return next, nil
}

func (s *State) setMember(m Member) (*State, error) {
	if m.ID == "" {
		return s, fmt.Errorf("a member needs an id")
	}
	departed := s.Departures()
	if former, ok := s.Departure(m.ID); ok {
		if !s.CanRejoin(former, m.Dir) {
			return s, errors.New(RemovedIDMessage(m.ID, s.Version()))
		}
		i, _ := findDeparture(departed, m.ID)
		departed = slices.Delete(slices.Clone(departed), i, i+1)
	}
	members := slices.Clone(s.Members())
	i, ok := findMember(members, m.ID)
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
	next := s.with(members, departed)
	if !m.Learner {
		next = next.dropFormer(m.ID)
	}
	return next, nil
}

// RemovedIDMessage explains why a node cannot join under a former member's ID, and what to do.
func RemovedIDMessage(id string, version uint64) string {
	if version >= feature.ReusedNodeIDs {
		return fmt.Sprintf("node id %q was removed from this cluster, and a data dir is used once: what it holds cannot come back; start the node with a fresh --data-dir", id)
	}
	return fmt.Sprintf("node id %q was removed from this cluster, and an id is used once in a cluster's life; start the node with another --node-id and a fresh --data-dir", id)
}

// departMember removes a member and records its Departure.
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
	i, ok := findMember(s.Members(), id)
	if !ok {
		return s
	}
	return s.with(slices.Delete(slices.Clone(s.members), i, i+1), s.departed).dropConfig(id)
}

// clone returns a shallow copy of s, which may be nil.
func (s *State) clone() *State {
	next := new(State)
	if s != nil {
		*next = *s
	}
	return next
}

func (s *State) with(members []Member, departed []Departure) *State {
	next := s.clone()
	next.members, next.departed = members, departed
	return next
}

// findMember returns the index at which id is or would be inserted.
func findMember(members []Member, id string) (int, bool) {
	return slices.BinarySearchFunc(members, id, func(m Member, id string) int { return strings.Compare(m.ID, id) })
}

func findDeparture(departed []Departure, id string) (int, bool) {
	return slices.BinarySearchFunc(departed, id, func(d Departure, id string) int { return strings.Compare(d.ID, id) })
}
