package session

import "time"

// finishTime is how long a client may go on with its pipeline after the server began to stop.
const finishTime = time.Second

// finishes says, once the server stops, whether the client is in the middle of a pipeline. That is
// answered to its end: a client that misses some replies sends all of it again, also what was done.
func (in *input) finishes() bool {
	if in.finishBy.IsZero() {
		in.finishBy = time.Now().Add(finishTime)
	}
	if !time.Now().Before(in.finishBy) || in.reader.Buffered() == 0 && !in.arrived() {
		return false
	}
	_ = in.conn.SetReadDeadline(in.finishBy)
	return true
}

// arrived says whether the socket has input that was not read.
func (in *input) arrived() (some bool) {
	tcp, ok := TCP(in.conn)
	if !ok {
		return false
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { some = readable(fd) })
	}
	return some
}
