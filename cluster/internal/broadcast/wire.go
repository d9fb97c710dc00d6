package broadcast

import (
	"encoding/binary"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
)

// The codes of what goes over a feed. They are part of the wire format.
const (
	codeJoin    uint8 = iota + 1 // a follower begins with it: the term in which it follows, and 1 if somebody listens there
	codeWelcome                  // the leader's answer: what is put into the order from here on, the follower gets
	codeListen                   // from a follower: somebody listens there now
	codeHeard                    // the leader's answer: the same as codeWelcome
	codeDeaf                     // from a follower: nobody listens there any more
	codePublish                  // from a follower: to be put into the order
	codeMessage                  // from the leader: the next message
	codeYours                    // the same, and it is the first of the follower's own that had not come back
	codeEnd                      // from a leader that no longer leads, or drops the follower: nothing comes after it
)

// flagShard marks a message to a shard channel.
const flagShard = 1

// appendMessage writes a message: a byte of flags, the channel's length, the channel, and the
// rest is the payload.
func appendMessage(b []byte, m *api.Message) []byte {
	flags := byte(0)
	if m.Shard {
		flags = flagShard
	}
	b = binary.AppendUvarint(append(b, flags), uint64(len(m.Channel)))
	return append(append(b, m.Channel...), m.Payload...)
}

var errMalformed = errors.New("malformed message")

// readMessage is the reverse. The message lies in b.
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
