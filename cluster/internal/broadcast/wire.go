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
	codeJoin           uint8 = iota + 1 // follower: first message; the term, and 1 if it has subscribers
	codeWelcome                         // leader: join accepted, effective from the next message; 1 if it accepts reports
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
)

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

// The first byte of a report. It is complete if the follower has no further changes to send.
const (
	reportPartial = iota
	reportComplete
)

// maxReportedName is the length of the longest channel or pattern that is reported by name. A longer
// name is reported by its hash as kindOversized, which matches no message.
const maxReportedName = 1 << 20

const (
	kindOversized = api.ShardSubscription + 1
	numKinds      = kindOversized + 1
)

// appendSubscription encodes one element of a report: a byte for the kind, the number of
// subscribers and the length of the name (uvarints), and the name.
func appendSubscription(b []byte, t topic, clients int) []byte {
	if len(t.name) > maxReportedName {
		sum := sha256.Sum256(append([]byte{byte(t.kind)}, t.name...))
		t = topic{kindOversized, string(sum[:])}
	}
	b = binary.AppendUvarint(append(b, byte(t.kind)), uint64(clients))
	return append(binary.AppendUvarint(b, uint64(len(t.name))), t.name...)
}

// readReport calls set for each element of a report.
func readReport(b []byte, set func(t topic, clients int)) (complete bool, err error) {
	if len(b) == 0 || b[0] > reportComplete {
		return false, errMalformed
	}
	for r := wire.NewCursor(b[1:]); r.Len() > 0; {
		kind, clients := api.SubscriptionKind(r.Byte()), readCount(&r)
		name := r.Take(uint64(readCount(&r)))
		if r.Err() != nil || kind >= numKinds {
			return false, errMalformed
		}
		set(topic{kind, string(name)}, clients)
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
