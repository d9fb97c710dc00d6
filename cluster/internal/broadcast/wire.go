package broadcast

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/wire"
)

// Message codes. They are part of the wire format. Each comment starts with the sender.
const (
	codeJoin           uint8 = iota + 1 // follower: first message; the term, and one of the join constants
	codeWelcome                         // leader: join accepted, effective from the next message; see welcome
	codeSubscribe                       // follower: it now has subscribers
	codeSubscribed                      // leader: acknowledges codeSubscribe
	codeUnsubscribe                     // follower: it no longer has subscribers
	codePublish                         // follower: a message to sequence
	codeMessage                         // leader: the next message
	codeEcho                            // leader: the next message, which is the follower's oldest outstanding one
	codeEnd                             // leader: last message, on stepping down or dropping the follower
	codeReport                          // follower: changes to its subscriptions
	codeReported                        // leader: acknowledges codeReport
	codePublishCounted                  // follower: like codePublish, but asks for codeEchoCounted
	codeEchoCounted                     // leader: like codeEcho, after the number of receivers on other nodes (uvarint)

	// Older binaries do not know the following codes.
	codeResume     // follower: follows the welcome; the number after which it lacks messages (8 bytes), and its checkpoint
	codeGap        // leader: subscriptions that have missed messages, as in a report; empty for all subscriptions
	codeCheckpoint // leader: its checkpoint
	codeLost       // follower: the channels of the messages that it has dropped; empty if they are unknown
)

// numbered is added to the code of a leader's frame that ends with a message number (8 bytes). The follower has
// then been sent every message up to that number that it subscribes to, or a codeGap in its place.
const numbered = 0x80

// The last byte of codeJoin. An older follower without subscribers sends 0, and an older leader treats joinIdle as 0.
const (
	joinListening = 1
	joinIdle      = 2
)

// A welcome is the body of codeWelcome. Older leaders send only the first byte, or nothing.
type welcome struct {
	reports   bool     // the leader accepts reports
	filters   bool     // the leader accepts codeResume, and the other fields are set
	number    uint64   // of the last message so far
	sequenced uint64   // messages that the leader took from the follower's previous feed in this term
	inherited position // the last checkpoint of earlier terms
}

func (w welcome) encode() []byte {
	return w.inherited.append(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte{1}, w.number), w.sequenced))
}

func readWelcome(b []byte) welcome {
	r := wire.NewCursor(b)
	w := welcome{reports: r.Byte() == 1, number: r.Uint64(), sequenced: r.Uint64(), inherited: readPosition(&r)}
	w.filters = r.Err() == nil
	return w
}

func (p position) append(b []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, p.term), p.number)
}

func readPosition(r *wire.Cursor) position { return position{term: r.Uint64(), number: r.Uint64()} }

// flagShard marks a message for a shard channel.
const flagShard = 1

// appendMessage encodes m as a flags byte, the channel length (uvarint), the channel and the
// payload.
func appendMessage(b []byte, m *api.Message) []byte {
	flags := byte(0)
	if m.Shard {
		flags = flagShard
	}
	b = binary.AppendUvarint(append(b, flags), uint64(len(m.Channel)))
	return append(append(b, m.Channel...), m.Payload...)
}

var errMalformed = errors.New("malformed message")

// readMessage is the inverse of appendMessage. The result aliases b.
func readMessage(b []byte) (api.Message, error) {
	r := wire.NewCursor(b)
	flags, channel := r.Byte(), r.Bytes()
	if r.Err() != nil || flags&^flagShard != 0 {
		return api.Message{}, errMalformed
	}
	return api.Message{Shard: flags&flagShard != 0, Channel: channel, Payload: r.Rest()}, nil
}

// encode returns the body of codeLost: for each channel a message without a payload, after its length (uvarint).
func (cs channelSet) encode() (b []byte) {
	for c := range cs {
		m := appendMessage(nil, c.message())
		b = append(binary.AppendUvarint(b, uint64(len(m))), m...)
	}
	return b
}

// readChannelSet is the inverse of channelSet.encode.
func readChannelSet(b []byte) (channelSet, error) {
	if len(b) == 0 {
		return nil, nil
	}
	cs := make(channelSet)
	for r := wire.NewCursor(b); r.Len() > 0; {
		m, err := readMessage(r.Bytes())
		if err != nil {
			return nil, err
		}
		cs[channelOf(&m)] = true
	}
	return cs, nil
}

// The first byte of a report. It is complete if the follower has no further changes to send.
const (
	reportPartial = iota
	reportComplete
)

// maxReportedName is the length of the longest name that is reported to an older leader. A longer name is replaced by
// its hash, which matches no message.
const maxReportedName = 1 << 20

// forOlderLeader returns the topic that an older leader gets in place of t.
func forOlderLeader(t topic) topic {
	if len(t.Name) <= maxReportedName {
		return t
	}
	sum := sha256.Sum256(append([]byte{byte(t.Kind)}, t.Name...))
	return topic{Kind: api.OversizedSubscription, Name: string(sum[:])}
}

// appendSubscription encodes one element of a report: a byte for the kind, the number of
// subscribers and the length of the name (uvarints), and the name.
func appendSubscription(b []byte, t topic, clients int) []byte {
	b = binary.AppendUvarint(append(b, byte(t.Kind)), uint64(clients))
	return append(binary.AppendUvarint(b, uint64(len(t.Name))), t.Name...)
}

// readReport calls set for each element of a report.
func readReport(b []byte, set func(t topic, clients int)) (complete bool, err error) {
	if len(b) == 0 || b[0] > reportComplete {
		return false, errMalformed
	}
	for r := wire.NewCursor(b[1:]); r.Len() > 0; {
		kind, clients := api.SubscriptionKind(r.Byte()), readCount(&r)
		name := r.Take(uint64(readCount(&r)))
		if r.Err() != nil || kind >= api.NumSubscriptionKinds {
			return false, errMalformed
		}
		set(topic{Kind: kind, Name: string(name)}, clients)
	}
	return b[0] == reportComplete, nil
}

// readCount reads a uvarint that must fit in 31 bits.
func readCount(r *wire.Cursor) int {
	n := r.Uvarint()
	if n > math.MaxInt32 {
		r.Fail(errMalformed)
		return 0
	}
	return int(n)
}
