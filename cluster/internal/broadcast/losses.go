package broadcast

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/interest"
	"github.com/raftkv/raftkv/fsm/glob"
)

const (
	// postOverhead is about the memory that a waiting Post takes besides its message.
	postOverhead = 512
	// maxLostBytes limits the memory for the names of lost channels. Beyond it, all channels count as lost.
	maxLostBytes = 4 << 20
)

// losses tracks the messages that their publishers believe were sent, but that no leader has sequenced. Subscribers on
// all nodes miss those messages, so the leader must be notified. losses is guarded by Hub.mu.
type losses struct {
	posted      map[channel]int // bytes of the posted messages that are waiting
	postedBytes int             // their sum

	lost      channelSet // not reported yet
	lostBytes int

	// doubtful holds the channels of the messages that the leader had not echoed when the last feed broke. echoed is
	// the number of messages that it had echoed on that feed.
	doubtful []channel
	echoed   uint64
}

func channelOf(m *api.Message) channel { return channel{m.Shard, string(m.Channel)} }

// isFull reports whether m's channel has used up its share of the memory for posted messages.
func (ls *losses) isFull(m *api.Message, limit int) bool {
	return interest.Exceeds(ls.posted[channelOf(m)], ls.postedBytes, limit)
}

// charge counts a posted message until release.
func (ls *losses) charge(p *publication) {
	if ls.posted == nil {
		ls.posted = make(map[channel]int)
	}
	p.posted = true
	ls.posted[channelOf(&p.ms[0])] += postOverhead + p.size
	ls.postedBytes += postOverhead + p.size
}

func (ls *losses) release(p *publication) {
	if !p.posted {
		return
	}
	c := channelOf(&p.ms[0])
	if ls.posted[c] -= postOverhead + p.size; ls.posted[c] == 0 {
		delete(ls.posted, c)
	}
	p.posted = false
	ls.postedBytes -= postOverhead + p.size
}

// add records that m is lost.
func (ls *losses) add(m *api.Message) { ls.addChannel(channelOf(m)) }

func (ls *losses) addChannel(c channel) {
	if ls.lost[c] || ls.lostBytes > maxLostBytes {
		return
	}
	if ls.lost == nil {
		ls.lost = make(channelSet)
	}
	ls.lost[c] = true
	ls.lostBytes += channelOverhead + len(c.name)
}

// doubt records the publications that were in flight when a feed broke.
func (ls *losses) doubt(sent []*publication, echoed uint64) {
	ls.doubtful, ls.echoed = nil, echoed
	for _, p := range sent {
		for i := p.next; i < len(p.ms); i++ {
			ls.doubtful = append(ls.doubtful, channelOf(&p.ms[i]))
		}
	}
}

// resolve decides which of the doubtful messages are lost. If the leader is the same, sequenced is how many messages of
// the broken feed it has sequenced, and the rest are lost. If the leader has changed, their fate is unknown, as for any
// message in flight during a failover, and no gap is reported.
func (ls *losses) resolve(sameLeader bool, sequenced uint64) {
	for i, c := range ls.doubtful {
		if sameLeader && ls.echoed+uint64(i) >= sequenced {
			ls.addChannel(c)
		}
	}
	ls.doubtful = nil
}

// reportLossesLocked passes the lost channels to the leader, if there is one.
func (h *Hub) reportLossesLocked() {
	ls := &h.losses
	if len(ls.lost) == 0 || !h.leadsLocked() && (h.uplink == nil || h.uplink.draining) {
		return
	}
	h.Log.Warn("dropped published messages on their way to the leader; their subscribers will be disconnected", "channels", len(ls.lost))
	lost := ls.lost
	if ls.lostBytes > maxLostBytes {
		lost = nil
	}
	ls.lost, ls.lostBytes = nil, 0
	switch u := h.uplink; {
	case u == nil:
		h.loseLocked(lost)
	case u.filters:
		_ = u.feed.Send(codeLost, lost.encode())
	default: // an older leader cannot tell the other nodes
		h.gapLocked(lost.matches)
	}
}

// handleLost handles a follower's codeLost.
func (h *Hub) handleLost(l *leaderState, body []byte) error {
	lost, err := readChannelSet(body)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.lead == l && h.leadsLocked():
		h.loseLocked(lost)
	case lost == nil:
		h.losses.addChannel(channel{})
		h.losses.lostBytes = maxLostBytes + 1
	default:
		for c := range lost {
			h.losses.addChannel(c)
		}
	}
	return nil
}

// loseLocked sequences a gap in place of messages on the lost channels.
func (h *Hub) loseLocked(lost channelSet) {
	h.gapLocked(lost.matches)
	for _, f := range h.lead.feeds {
		switch {
		case !f.filtered:
			f.since = min(f.since, h.history.last)
		case lost == nil:
			_ = f.feed.Send(codeGap, nil)
		default:
			var topics []topic
			for c := range lost {
				topics = markLost(topics, f.topics.Match(c.message()))
			}
			f.sendGap(topics)
		}
	}
	for c := range lost {
		h.history.add(c.message())
	}
	if lost == nil {
		h.history.last++
		h.history.forgotten = h.history.last
	}
	h.position.number = h.history.last
	h.checkpointLocked()
}

// A channelSet holds the channels of lost messages. It is nil if they are unknown.
type channelSet map[channel]bool

// matches implements api.Gap. It reports whether a subscription matches any channel in cs.
func (cs channelSet) matches(k api.SubscriptionKind, name string) bool {
	if k != api.PatternSubscription && k != api.RelayedAllSubscription {
		return cs == nil || cs[channel{k != api.ChannelSubscription, name}]
	}
	for c := range cs {
		if k == api.RelayedAllSubscription && c.shard || k == api.PatternSubscription && !c.shard && glob.Match(name, []byte(c.name)) {
			return true
		}
	}
	return cs == nil
}
