//go:build faults

package faults

import (
	"bytes"
	"strings"
	"sync"
)

// corruptEvery is the corruption rate: one in this many replies is corrupted.
const corruptEvery = 20

// served tracks the replies sent to blocked clients.
var served = struct {
	sync.Mutex
	count int
	last  map[string][]byte // most recent reply, by command name
}{last: map[string][]byte{}}

// WrapReply wraps the reply callback of a blocked command. With LoseElement or DoubleElement
// enabled, the wrapper occasionally delivers a wrong reply.
func WrapReply(command []byte, done func(reply []byte, err error)) func(reply []byte, err error) {
	if !On(LoseElement) && !On(DoubleElement) {
		return done
	}
	name := strings.ToUpper(string(command))
	return func(reply []byte, err error) {
		if err == nil && len(reply) > 0 {
			reply = maybeCorrupt(name, reply)
		}
		done(reply, err)
	}
}

func maybeCorrupt(command string, reply []byte) []byte {
	served.Lock()
	defer served.Unlock()
	before := served.last[command]
	served.last[command] = bytes.Clone(reply)
	served.count++
	switch {
	case served.count%corruptEvery > 0:
		return reply
	case On(LoseElement):
		return nil
	}
	return before
}
