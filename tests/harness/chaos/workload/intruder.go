//go:build linux

package workload

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// DeletedUser is an administrator with the place's password, who is deleted before the clients start.
const DeletedUser = "deleted"

const intruderPace = 50 * time.Millisecond

// intrusions are valid commands, so a node that admits the intruder runs them.
var intrusions = []string{
	"GET intruder", "RAFT.READ LOCAL KEYS *", "SET intruder 1", "PSUBSCRIBE *", "ACL LIST", "DBSIZE", "MONITOR", "SYNC",
	"ACL SETUSER intruder on nopass ~* &* +@all", "PUBLISH intruder 1", "CONFIG SET timeout 0",
}

// Intrude sends commands to p's node until ctx is done, as user or without a login. It returns how many were
// refused, and stops with an error at the first that is not. Connections last for different numbers of commands, so
// some begin before the node has caught up and are used afterwards.
func Intrude(ctx context.Context, p Place, user string) (refused int64, err error) {
	password := p.Password
	p.Password = ""
	for turn := 0; ctx.Err() == nil; turn++ {
		time.Sleep(intruderPace)
		w, err := openWire(ctx, p, []Mode{Plain, Forwarded}[turn%2])
		if err != nil {
			continue
		}
		connected := true
		if user != "" { // a joining node replays the user's whole life, so the login itself may succeed
			_, connected = w.roundTrip(ctx, "AUTH", user, password)
		}
		for i := 0; connected && i <= turn%40; i++ {
			var reply any
			command := intrusions[(turn+i)%len(intrusions)]
			reply, connected = w.roundTrip(ctx, strings.Fields(command)...)
			if text, isError := reply.(errorReply); isError && !strings.HasPrefix(string(text), "UNKNOWN") {
				refused++
			} else if connected {
				w.close()
				return refused, fmt.Errorf("%s by the intruder %q was answered with %.100q", command, user, fmt.Sprint(reply))
			}
			time.Sleep(intruderPace)
		}
		w.close()
	}
	return refused, nil
}

// roundTrip sends a command and returns its reply. After ok is false, the connection must be closed.
func (w *wire) roundTrip(ctx context.Context, args ...string) (reply any, ok bool) {
	if w.send(args...) != nil {
		return nil, false
	}
	select {
	case f, ok := <-w.frames:
		return f.reply, ok
	case <-time.After(callTime):
	case <-ctx.Done():
	}
	return nil, false
}
