package broadcast

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm/wire"
)

// This file finds out which subscriptions have missed messages while their node had no feed.
//
// The leader numbers the messages of its term, and remembers the last number on each recent channel. A follower that
// joins sends the number up to which it has received all its messages. The leader answers with a gap for each
// subscription that matches a later message.
//
// That fails once the leader has changed. So whenever a leader stops sending messages to some node, it sends its
// position to the other nodes as a checkpoint, and the next leader inherits the checkpoint. A node whose position is
// before the checkpoint has a gap in all its subscriptions. A node that followed the former leader until the end has
// reached the checkpoint, so a failover alone causes no gap.

// A position identifies a message among those of all terms.
type position struct{ term, number uint64 }

func (p position) before(q position) bool {
	return p.term < q.term || p.term == q.term && p.number < q.number
}

// A channel is the name and the namespace of a message's channel.
type channel struct {
	shard bool
	name  string
}

func (c channel) message() *api.Message { return &api.Message{Shard: c.shard, Channel: []byte(c.name)} }

const (
	// maxGeneration is the memory for one of the two generations of a history, in bytes.
	maxGeneration = 4 << 20
	// channelOverhead is about what a map entry for a channel takes besides the name.
	channelOverhead = 64
)

// A history holds the number of the last message on each recent channel.
type history struct {
	last      uint64 // number of the last message
	forgotten uint64 // the channels of the messages up to this number may be unknown
	rotated   uint64 // last message of the older generation
	// recent and older hold the numbers of ordinary channels at index 0, and those of shard channels at index 1.
	recent, older [2]map[string]*uint64
	size          int  // bytes used by recent
	alone         bool // no other node is expected or has joined, so the channels are not recorded

	inherited position          // the last checkpoint of earlier terms
	sequenced map[string]uint64 // by follower, the number of messages taken from its latest feed
}

// add numbers a message. It reports whether a generation was forgotten.
func (hi *history) add(m *api.Message) (rotated bool) {
	if hi.last++; hi.alone {
		hi.forgotten = hi.last
		return false
	}
	names := &hi.recent[0]
	if m.Shard {
		names = &hi.recent[1]
	}
	if number := (*names)[string(m.Channel)]; number != nil {
		*number = hi.last
		return false
	}
	if *names == nil {
		*names = make(map[string]*uint64)
	}
	(*names)[string(m.Channel)] = new(hi.last)
	if hi.size += channelOverhead + len(m.Channel); hi.size < maxGeneration {
		return false
	}
	hi.older, hi.recent, hi.size = hi.recent, [2]map[string]*uint64{}, 0
	hi.forgotten, hi.rotated = max(hi.forgotten, hi.rotated), hi.last
	return true
}

// missed returns the subscriptions that match a message numbered after since. since must be at least hi.forgotten.
func (hi *history) missed(topics *interest.Set, since uint64) (lost []topic) {
	if since >= hi.last {
		return nil
	}
	for _, generation := range [][2]map[string]*uint64{hi.older, hi.recent} {
		for i, names := range generation {
			for name, number := range names {
				if *number > since {
					lost = markLost(lost, topics.Match(channel{i == 1, name}.message()))
				}
			}
		}
	}
	return lost
}

// markLost marks entries as lost, and appends to lost the topics of the entries that were not marked before.
func markLost(lost []topic, entries []*interest.Entry) []topic {
	for _, e := range entries {
		if !e.Lost {
			e.Lost, lost = true, append(lost, e.Topic)
		}
	}
	return lost
}

// recordLocked numbers a message, passes it to sendLocked, and adds a checkpoint if one is due.
func (h *Hub) recordLocked(m *api.Message, from Feed, waited bool) {
	rotated := h.history.add(m)
	h.position.number = h.history.last
	h.sendLocked(m, from, waited)
	if h.lead.checkpointDue {
		h.lead.checkpointDue = false
		h.checkpointLocked()
	} else if rotated {
		// Advance the position of idle followers. Otherwise it would become older than the history, and they would get
		// a gap in all their subscriptions when they rejoin.
		h.sendCheckpointLocked()
	}
}

// checkpointLocked makes the leader's position the checkpoint.
func (h *Hub) checkpointLocked() {
	if h.history.last > 0 && h.leadsLocked() {
		h.checkpoint = h.position
		h.sendCheckpointLocked()
	}
}

func (h *Hub) sendCheckpointLocked() {
	for _, f := range h.lead.feeds {
		if f.filtered {
			_ = h.sendNumberedLocked(f, codeCheckpoint, h.checkpoint.append(nil)) // Accept notices a failure
		}
	}
}

// missedNothing is the message number in codeResume of a follower that needs no check for missed messages.
const missedNothing = math.MaxUint64

// resumeLocked handles the welcome of term's leader. It reports a gap if this node can tell by itself that it may have
// missed messages. Otherwise it asks the leader to check, with codeResume.
func (u *uplink) resumeLocked(term uint64, w welcome) {
	h := u.h
	rejoins, expected := h.position.term == term, h.promised && h.Listening()
	h.losses.resolve(rejoins && w.filters, w.sequenced)
	if expected && (rejoins && !w.filters || !rejoins && h.position.before(w.inherited)) {
		h.gapLocked(everything)
		expected = false
	}
	if !rejoins {
		h.position = position{term: term}
	}
	since := uint64(missedNothing)
	if u.skipping = u.filters && expected && h.position.number < w.number; u.skipping {
		since = h.position.number
	} else {
		h.position.number = w.number // the leader sends every later message until it has the reports
	}
	if u.filters {
		_ = u.feed.Send(codeResume, h.checkpoint.append(binary.LittleEndian.AppendUint64(nil, since))) // receive notices a failure
	}
}

// handleResume records how far a follower has got. Its checkpoint may show that this node has missed messages itself.
func (h *Hub) handleResume(l *leaderState, from Feed, body []byte) error {
	r := wire.NewCursor(body)
	since, checkpoint := r.Uint64(), readPosition(&r)
	h.mu.Lock()
	defer h.mu.Unlock()
	f := l.feeds[from]
	if f == nil || h.lead != l || r.Err() != nil {
		return r.Err()
	}
	f.resumed, f.since = true, min(f.since, since)
	// Adopt the follower's checkpoint only before sequencing starts. A deposed leader that joins later may have a
	// checkpoint for messages that reached no other node. Those were lost in the failover, and cause no gap.
	if l.open || checkpoint.term >= l.term || !l.inherited.before(checkpoint) {
		return nil
	}
	l.inherited, h.history.inherited, h.checkpoint = checkpoint, checkpoint, checkpoint
	if l.before.before(checkpoint) && h.promised {
		l.before = h.position
		h.gapLocked(everything)
	}
	return nil
}

// startFilteringLocked tells a follower what it has missed, now that its subscriptions are known.
func (h *Hub) startFilteringLocked(f *follower) {
	if f.since < h.history.forgotten {
		_ = f.feed.Send(codeGap, nil)
	} else {
		f.sendGap(h.history.missed(&f.topics, f.since))
	}
	f.filtered = true
	_ = h.sendNumberedLocked(f, codeCheckpoint, h.checkpoint.append(nil))
}

// sendGap makes the follower disconnect the subscribers of topics. Accept notices a failure.
func (f *follower) sendGap(topics []topic) {
	if len(topics) == 0 {
		return
	}
	body := []byte{reportComplete}
	for _, t := range topics {
		body = appendSubscription(body, t, 0)
	}
	_ = f.feed.Send(codeGap, body)
}

// onGapLocked handles codeGap. It returns false if the frame is malformed.
func (h *Hub) onGapLocked(body []byte) bool {
	if len(body) == 0 {
		h.gapLocked(everything)
		return true
	}
	topics := make(map[topic]bool)
	if _, err := readReport(body, func(t topic, _ int) { topics[t] = true }); err != nil {
		return false
	}
	h.gapLocked(interest.GapOf(topics))
	return true
}

func everything(api.SubscriptionKind, string) bool { return true }

// gapLocked reports a gap in the subscriptions that this Hub serves.
func (h *Hub) gapLocked(gap api.Gap) {
	if h.Gap != nil {
		h.Gap(func(k api.SubscriptionKind, name string) bool {
			return (h.carries == nil || h.carries(k)) && gap(k, name)
		})
	}
}
