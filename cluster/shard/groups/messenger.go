package groups

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// A message is a header in JSON, a newline and the request.
type header struct {
	Topic        string
	From, FromID string // the caller's group and its UUID
	ToID         string // the UUID of the receiving group, or "" for any
	Version      uint64 // the caller's cluster version; 0 from binaries that support only feature.Sharding

	Author *system.Stamp `json:",omitempty"` // the user behind a request to the home group; see api.WithAuthor
	Grant  []byte        `json:",omitempty"` // from lease.Call; older binaries ignore it
}

// A response is one of these bytes and a body.
const (
	statusOK        byte = iota
	statusRefused        // the body is the reason
	statusNotLeader      // the body is the leader's Raft address, if known
	statusUnknown        // the request may have taken effect
	statusExpired        // only for a request with a Grant
)

// topicStamp requests a reading of the receiver's clock; see lease.Stamp. The messenger answers it without a handler.
const topicStamp = "stamp"

// audience selects the callers of a topic: only the groups in the directory, or any group.
type audience bool

const (
	membersOnly audience = false
	anyGroup    audience = true
)

type handler struct {
	audience audience
	serve    func(context.Context, header, []byte) ([]byte, error)
}

// messenger finds the leaders of groups and dispatches their requests.
type messenger struct {
	*local
	handlers  sync.Map // topic to handler
	hints     sync.Map // group name to leaderHint
	unpackers sync.Map // the UUIDs of the groups that are known to be at feature.PackedTables
}

// leaderHint is the address at which a group last answered. Calls try it first, until the group announces
// another term.
type leaderHint struct {
	id   string
	term uint64
	addr string
}

// destination is a group to call.
type destination struct {
	name, id string
	addrs    []string // Raft addresses of its nodes
	next     string   // the address to try next
}

// advance selects the next untried address, if any. It rotates through the addresses, so that calls reach a
// healthy node even if two others hang.
func (d *destination) advance(tried []string) {
	start := slices.Index(d.addrs, d.next) + 1
	for i := range d.addrs {
		if addr := d.addrs[(start+i)%len(d.addrs)]; !slices.Contains(tried, addr) {
			d.next = addr
			return
		}
	}
}

// Handle implements api.GroupCalls.
func (m *messenger) Handle(topic string, h api.GroupHandler) {
	m.handlers.Store(topic, handler{membersOnly, func(ctx context.Context, from header, request []byte) ([]byte, error) {
		return h(ctx, from.From, request)
	}})
}

// Call implements api.GroupCalls.
func (m *messenger) Call(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	return m.awaitLeader(ctx, func() ([]byte, error) { return m.callLeader(ctx, group, header{Topic: topic}, request) })
}

// CallWrite implements api.Groups.
func (m *messenger) CallWrite(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	stamp := func() ([]byte, error) { return m.callLeader(ctx, group, header{Topic: topicStamp}, nil) }
	return m.awaitLeader(ctx, func() (response []byte, err error) {
		notSent := lease.Call(ctx, stamp, func(grant []byte) lease.Outcome {
			response, err = m.callLeader(ctx, group, header{Topic: topic, Grant: grant}, request)
			return api.OutcomeOf(err)
		})
		switch {
		case notSent == nil:
			return response, err
		case notSent.Error() == errOlderBinary(group).Error():
			return m.callLeader(ctx, group, header{Topic: topic}, request)
		case errors.Is(notSent, api.ErrUnknownOutcome):
			return nil, fmt.Errorf("group %s has %w that answers", group, api.ErrNoLeader)
		}
		return nil, notSent
	})
}

// awaitLeader repeats a call for up to LeaderWait while it finds no leader.
func (m *messenger) awaitLeader(ctx context.Context, call func() ([]byte, error)) ([]byte, error) {
	const retryInterval = 50 * time.Millisecond
	for deadline := time.Now().Add(m.LeaderWait); ; sleep.For(ctx, retryInterval) {
		response, err := call()
		if !errors.Is(err, api.ErrNoLeader) || ctx.Err() != nil || time.Now().After(deadline) {
			return response, err
		}
	}
}

// callWithTimeout is like Call, but waits for at most callTimeout.
func (m *messenger) callWithTimeout(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return m.Call(ctx, group, topic, request)
}

// callOnce is like callWithTimeout, but does not wait for an election.
func (m *messenger) callOnce(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return m.callLeader(ctx, group, header{Topic: topic}, request)
}

// callLeader makes one attempt to reach a group's leader, starting with the last known leader.
func (m *messenger) callLeader(ctx context.Context, group string, h header, request []byte) ([]byte, error) {
	s := m.state()
	if group == s.Self {
		d := &destination{name: group, id: m.Machine.ClusterID(), addrs: []string{""}}
		return m.callNodes(ctx, d, h, request)
	}
	peer, ok := s.Peer(group)
	if !ok || len(peer.Nodes) == 0 {
		return nil, fmt.Errorf("group %s has %w: this node has no address for the group", group, api.ErrNoLeader)
	}
	d := &destination{name: group, id: peer.ID, next: peer.Nodes[0].Raft}
	for _, n := range peer.Nodes {
		if d.addrs = append(d.addrs, n.Raft); n.ID == peer.Leader {
			d.next = n.Raft
		}
	}
	if group == shard.Home { // in case all its nodes have new addresses
		d.addrs = append(d.addrs, m.Home...)
	}
	stored, _ := m.hints.Load(group)
	if hint, _ := stored.(leaderHint); hint.id == peer.ID && hint.term == peer.Term {
		d.next = hint.addr
	}
	defer func() { m.hints.Store(group, leaderHint{peer.ID, peer.Term, d.next}) }()
	return m.callNodes(ctx, d, h, request)
}

// at returns a function like callOnce for whichever group has a node at one of addrs. An operator has named them,
// and the group may not have the cluster secret.
func (m *messenger) at(addrs ...string) api.CallFunc {
	return func(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(secret.ToOutsider(ctx), callTimeout)
		defer cancel()
		return m.callNodes(ctx, &destination{name: group, addrs: addrs, next: addrs[0]}, header{Topic: topic}, request)
	}
}

// callNodes tries each node of d once, and follows redirects. The empty address is this node. It fills in the fields of h
// that describe the two groups.
func (m *messenger) callNodes(ctx context.Context, d *destination, h header, request []byte) ([]byte, error) {
	h.From, h.FromID, h.ToID, h.Version = m.state().Self, m.Machine.ClusterID(), d.id, m.Machine.Version()
	if d.name == shard.Home {
		h.Author = api.AuthorOf(ctx)
	}
	head, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	message := slices.Concat(head, []byte("\n"), request)
	var tried []string
	failure := fmt.Errorf("group %s has %w", d.name, api.ErrNoLeader)
	for len(tried) < 2*len(d.addrs) && !slices.Contains(tried, d.next) && ctx.Err() == nil {
		addr := d.next
		tried = append(tried, addr)
		d.advance(tried)
		switch response, err := m.send(ctx, addr, message); {
		case errors.Is(err, api.ErrNotSent):
			failure = fmt.Errorf("group %s has %w, or is unreachable: %w", d.name, api.ErrNoLeader, err)
		case err == nil && len(response) > 0 && response[0] == statusExpired:
			d.next = addr
			return nil, api.ErrExpired
		case err != nil || len(response) == 0 || response[0] >= statusUnknown:
			return nil, fmt.Errorf("group %s did not answer: %w", d.name, api.ErrUnknownOutcome)
		case response[0] == statusOK:
			d.next = addr
			return response[1:], nil
		case response[0] == statusRefused:
			d.next = addr
			return nil, &api.RefusedError{Reason: string(response[1:])}
		case len(response) > 1 && !slices.Contains(tried, string(response[1:])):
			d.next = string(response[1:])
		}
	}
	return nil, failure
}

func (m *messenger) send(ctx context.Context, addr string, message []byte) ([]byte, error) {
	if addr == "" {
		return m.Serve(ctx, message), nil
	}
	return m.Send(ctx, addr, message)
}

// Serve answers a message from Config.Send.
func (m *messenger) Serve(ctx context.Context, message []byte) []byte {
	response, err := m.dispatch(ctx, message)
	switch moved, isMoved := errors.AsType[*api.NotLeaderError](err); {
	case err == nil:
		return append([]byte{statusOK}, response...)
	case isMoved:
		return append([]byte{statusNotLeader}, moved.Leader.Raft...)
	case errors.Is(err, api.ErrExpired):
		return []byte{statusExpired}
	case errors.Is(err, api.ErrNoLeader), errors.Is(err, api.ErrShutdown), errors.Is(err, api.ErrRemoved):
		return []byte{statusNotLeader}
	case errors.Is(err, api.ErrUnknownOutcome), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return []byte{statusUnknown}
	}
	return append([]byte{statusRefused}, err.Error()...)
}

func (m *messenger) dispatch(ctx context.Context, message []byte) ([]byte, error) {
	var h header
	head, request, _ := bytes.Cut(message, []byte("\n"))
	if err := json.Unmarshal(head, &h); err != nil {
		return nil, fmt.Errorf("malformed message: %w", err)
	}
	leader, self, _ := m.Replica.Leader()
	_, serving := m.Replica.Serving()
	s, id := m.state(), m.Machine.ClusterID()
	stored, _ := m.handlers.Load(h.Topic)
	switch topic, known := stored.(handler); {
	case h.ToID != "" && h.ToID != id, self && !serving && id != "":
		return nil, api.ErrNoLeader
	case !self:
		return nil, &api.NotLeaderError{Leader: leader}
	case h.Topic == topicStamp:
		return lease.Stamp(), nil
	case !known:
		return nil, errOlderBinary(s.Self)
	case topic.audience == membersOnly && h.FromID != id && !s.Has(h.From, h.FromID):
		return nil, errUnknownGroup(s, h)
	default:
		if s.Has(h.From, h.FromID) { // follow any listed group that has upgraded
			m.Upgrader.Allow(h.Version)
			if h.Version >= feature.PackedTables {
				m.unpackers.LoadOrStore(h.FromID, true)
			}
		}
		if h.Author != nil {
			if err := m.CheckAuthor(h.Author); err != nil {
				return nil, err
			}
			ctx = api.WithAuthor(ctx, *h.Author)
		}
		if h.Grant != nil {
			ctx = lease.NewContext(ctx, lease.Accept(h.Grant))
		}
		return topic.serve(ctx, h, request)
	}
}

// unpacks reports whether the group with a UUID is known to accept a shard.PackedTable.
func (m *messenger) unpacks(id string) bool {
	_, ok := m.unpackers.Load(id)
	return ok || id == m.Machine.ClusterID() && m.Machine.Version() >= feature.PackedTables
}

// errOlderBinary is the error for an unknown topic. Other nodes match on its text, so it must not change.
func errOlderBinary(group string) error {
	return fmt.Errorf("the leader of group %s runs an older binary", group)
}

func errUnknownGroup(s *shard.State, h header) error {
	return fmt.Errorf("group %s does not know this group %.32s", s.Self, h.From)
}

// handle makes serve answer a topic.
func handle[Q, A any](m *messenger, topic api.Topic[Q, A], who audience, serve func(context.Context, header, Q) (A, error)) {
	m.handlers.Store(topic.Name, handler{who, func(ctx context.Context, h header, body []byte) ([]byte, error) {
		return topic.Serve(ctx, body, func(ctx context.Context, request Q) (A, error) { return serve(ctx, h, request) })
	}})
}
