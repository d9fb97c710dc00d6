package broadcast

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
)

// Message codes. They are part of the wire format. Each comment starts with the sender.
const (
	codeJoin        uint8 = iota + 1 // follower: first message; the term, and 1 if it has subscribers
	codeWelcome                      // leader: join accepted, effective from the next message
	codeSubscribe                    // follower: it now has subscribers
	codeSubscribed                   // leader: acknowledges codeSubscribe
	codeUnsubscribe                  // follower: it no longer has subscribers
	codePublish                      // follower: a message to sequence
	codeMessage                      // leader: the next message
	codeEcho                         // leader: the next message, which is the follower's oldest outstanding one
	codeEnd                          // leader: last message, on stepping down or dropping the follower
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
func readMessage(b []byte) (m api.Message, err error) {
	if len(b) == 0 || b[0]&^flagShard != 0 {
		return m, errMalformed
	}
	n, size := binary.Uvarint(b[1:])
	if size <= 0 || n > uint64(len(b)-1-size) {
		return m, errMalformed
	}
	m.Shard = b[0]&flagShard != 0
	b = b[1+size:]
	m.Channel, m.Payload = b[:n:n], b[n:]
	return m, nil
}
