package session

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"

	"github.com/raftkv/raftkv/resp/request"
)

// input reads whole commands from one client, after the guard has checked them. Only the
// session's goroutine uses it, unless a method says otherwise.
type input struct {
	*Shared
	conn   net.Conn
	raw    *rawReader // nil where conn itself must read
	reader *request.Reader
	place  *request.Place // the memory that its large commands use
	arena  *arena         // nil between pipelines
	armed  bool           // the connection has a read deadline
	idling bool           // the session waits for a command

	finishBy time.Time // once the server stops: until when the client may finish its pipeline

	// listens says whether the client waits for messages. Then it is not idle.
	listens func() bool
	heard   atomic.Int64 // Unix milliseconds of when the client last said something, by the machine's clock
}

// newInput reads from conn. giveWay closes the client's connection when others need the
// memory that its large command uses.
func newInput(sh *Shared, conn net.Conn, giveWay func()) *input {
	in := &input{Shared: sh, conn: conn, raw: openReader(conn), place: sh.large.Place(giveWay)}
	in.reader = request.NewReader(in)
	in.reader.Share(in.place)
	in.touch()
	return in
}

// touch records that the client is not idle.
func (in *input) touch() { in.heard.Store(time.Now().UnixMilli()) }

// next waits for the client's next commands. A stranger is a client that has not
// authenticated yet.
func (in *input) next(stranger bool) ([]request.Frame, error) {
	for {
		in.setIdleDeadline()
		if in.Stopping.Err() != nil && !in.finishes() {
			return nil, errStopping
		}
		in.idling = true
		frames, err := in.reader.Next(in.limits(stranger))
		in.idling = false
		if !errors.Is(err, os.ErrDeadlineExceeded) || in.isIdle() {
			return frames, err
		}
		in.armed = true // the timeout was changed while it waited
	}
}

// limits returns the limits that the guard enforces now.
func (in *input) limits(stranger bool) request.Limits {
	return request.Limits{
		MaxBulk:         in.Settings.MaxBulk.Load(),
		MaxCommand:      in.Settings.MaxCommand.Load(),
		MaxQuery:        in.Settings.MaxQuery.Load(),
		Unauthenticated: stranger,
	}
}

// errStopping ends a session that waits for a command when the server stops.
var errStopping = errors.New("the server is stopping")

// timeout is after how many idle seconds the client is disconnected; 0 is never.
func (in *input) timeout() int64 {
	t := in.Settings.Timeout.Load()
	if t > 0 && in.listens() {
		return 0
	}
	return t
}

// isIdle says whether the client has sent nothing for longer than the timeout setting
// allows.
func (in *input) isIdle() bool {
	t := in.timeout()
	return t > 0 && time.Now().UnixMilli()-in.heard.Load() >= t*1000
}

// Read is for the guard. As in Redis, a client that sends anything is not idle.
func (in *input) Read(b []byte) (int, error) {
	n, err := in.conn.Read(b)
	in.heed(n)
	return n, err
}

// ReadLate is Read without a buffer while nothing arrives.
func (in *input) ReadLate(m request.Memory) (n int, ok bool, err error) {
	if in.raw == nil {
		return 0, false, nil
	}
	n, err = in.raw.read(m)
	in.heed(n)
	return n, true, err
}

// heed notes that n bytes have arrived.
func (in *input) heed(n int) {
	if n > 0 && in.idling && in.timeout() > 0 {
		in.touch()
		in.setIdleDeadline()
		if in.Stopping.Err() != nil { // its deadline may just have been lost
			in.wake()
		}
	}
}

// setIdleDeadline sets the read deadline for the timeout setting. After that it checks
// whether the server is stopping, because it may have replaced the deadline that should
// end the wait.
func (in *input) setIdleDeadline() {
	if t := in.timeout(); t > 0 {
		_ = in.conn.SetReadDeadline(time.UnixMilli(in.heard.Load()).Add(time.Duration(t) * time.Second))
		in.armed = true
	} else if in.armed {
		_ = in.conn.SetReadDeadline(time.Time{})
		in.armed = false
	}
}

// wake ends a wait for the client's next command, from any goroutine.
func (in *input) wake() { _ = in.conn.SetReadDeadline(time.Unix(1, 0)) }

// parse splits a frame into its arguments. They stay in the arena and in the guard's
// buffer until the pipeline ends. Each has no spare capacity, so an append to one cannot
// overwrite the next.
func (in *input) parse(f request.Frame) ([][]byte, error) {
	if in.arena == nil {
		in.arena = arenas.Get().(*arena)
	}
	all := in.arena.args
	if cap(all)-len(all) < f.Argc {
		all = make([][]byte, 0, max(2*cap(all), f.Argc))
	}
	used := len(all)
	ok, args, _, rest, err := redcon.ReadNextCommand(f.Raw, all[used:used:cap(all)])
	if err != nil {
		return nil, err
	}
	if !ok || len(rest) > 0 || len(args) != f.Argc {
		return nil, request.ProtocolError("invalid command")
	}
	for i, a := range args {
		args[i] = a[:len(a):len(a)]
	}
	in.arena.args = all[:used+len(args)]
	return args[:len(args):len(args)], nil
}

// arena has the arguments of the running pipeline's commands.
type arena struct{ args [][]byte }

var arenas = sync.Pool{New: func() any { return &arena{make([][]byte, 0, 64)} }}

// done releases the arguments of a pipeline.
func (in *input) done() {
	if in.arena != nil && cap(in.arena.args) <= 4096 {
		clear(in.arena.args)
		in.arena.args = in.arena.args[:0]
		arenas.Put(in.arena)
	}
	in.arena = nil
}

// abandon leaves the pipeline's memory to a proposal that may still be applied, long
// after the client was told that the outcome is unknown.
func (in *input) abandon() {
	in.reader.Abandon()
	in.arena = nil
}

// readOn reads while a command waits, until over is set or the buffer is full, and calls
// gone when the client has left.
func (in *input) readOn(over *atomic.Bool, gone func()) {
	for !over.Load() {
		err := in.reader.Fill()
		switch {
		case err == nil:
		case errors.Is(err, os.ErrDeadlineExceeded):
			_ = in.conn.SetReadDeadline(time.Time{}) // not the end yet: the timeout was changed, or a deadline ran out
		case !errors.Is(err, request.ErrFull):
			gone()
			return
		default:
			return
		}
	}
}

// await waits for input, the end of the connection or the read deadline. It needs less stack than
// a read. With TLS it does not wait.
func (in *input) await() {
	if in.raw != nil {
		in.raw.await()
	}
}

// hear reads once from a client that waits, for as long as the read deadline allows. It
// returns false when the client has left. Once the buffer is full, it only waits.
func (in *input) hear() bool {
	err := in.reader.Fill()
	if errors.Is(err, request.ErrFull) {
		err = in.rest()
	}
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded)
}

// rest waits for the read deadline, or the end of the connection, without reading.
func (in *input) rest() error {
	tcp, ok := TCP(in.conn)
	if !ok {
		return request.ErrFull
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	left := false
	err = raw.Read(func(fd uintptr) bool { // is called again whenever something has happened
		left = hungUp(int(fd))
		return left
	})
	if left {
		return io.EOF
	}
	return err
}

// left reports whether the client has closed its connection. It neither reads nor waits.
func (in *input) left() (left bool) {
	tcp, ok := TCP(in.conn)
	if !ok {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err == nil {
		err = raw.Control(func(fd uintptr) { left = hungUp(int(fd)) })
	}
	return left || err != nil
}

// linger gives the client time to read the last replies. If a socket with unread input is
// closed, the kernel throws away what was just written. Then the client does not learn
// the outcome of its write, and sends it again.
func (in *input) linger() {
	tcp, ok := in.conn.(interface{ CloseWrite() error })
	if !ok || tcp.CloseWrite() != nil {
		return
	}
	_ = in.conn.SetReadDeadline(time.Now().Add(lingerTime))
	_, _ = io.CopyN(io.Discard, in.conn, lingerBytes)
}

const (
	lingerTime  = 200 * time.Millisecond
	lingerBytes = 1 << 20
)
