package export

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// stream is the replication stream that follows one RDB file, possibly across several connections.
// Its ID is random, so an ID and offset identify bytes sent by this process only.
type stream struct {
	id      string
	dialect dialect

	// Guarded by Exports.mu:
	tail    tail
	replica *Replica // nil while disconnected
	dropped int64    // number of times a hash lost field TTLs

	// The remaining fields are owned by the connected Replica. They describe the state of the
	// stream after the last byte in tail.
	next          backlog.Cursor // first change not in the tail
	db            int            // selected database; initially -1
	lastChangeEnd int64          // end offset of the last change; PINGs may follow
	incomplete    bool           // changes are missing, so the stream cannot be resumed
	inStep        bool           // MULTI has been sent, and EXEC has not
	limits        limits
}

// firstOffset is the initial replication offset of a stream. It is not 0, because RedisShake never
// acknowledges offset 0 and would hang.
const firstOffset = 1

func newStream(d dialect, index uint64) *stream {
	return &stream{
		id: randomID(), dialect: d, tail: tail{start: firstOffset, end: firstOffset},
		next: backlog.After(index), db: -1, lastChangeEnd: firstOffset,
	}
}

const (
	respMulti  = "*1\r\n$5\r\nMULTI\r\n"
	respExec   = "*1\r\n$4\r\nEXEC\r\n"
	respPing   = "*1\r\n$4\r\nPING\r\n"
	respGetAck = "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"
)

// flushThreshold is the number of buffered bytes that triggers a write.
const flushThreshold = 64 << 10

// sender writes a stream to one connection.
type sender struct {
	*Replica
	w       io.Writer
	buf     []byte
	chunks  [][]byte // output that precedes buf
	end     int64    // replication offset at the end of the buffered output
	maxTail int64    // size limit of the tail
	warned  bool
	// probedDatabases is the cluster's number of databases when this connection was last examined, or 0.
	probedDatabases int
	// probing is set during a probe. The backlog's reader is then one change ahead of the stream, so
	// no flush may confirm the reader's position.
	probing bool
}

// run sends changes until the connection ends.
func (s *sender) run(ctx context.Context) error {
	for {
		if err := s.catchUp(ctx); err != nil {
			s.stream.incomplete = s.stream.incomplete || len(s.buf) > 0
			return err
		}
		select {
		case <-s.tailer.woken:
		case <-s.tailer.confirmed: // ping only while this node is known to be up to date
			s.appendRaw(respPing)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// catchUp sends all changes in the backlog.
func (s *sender) catchUp(ctx context.Context) error {
	var words [8][]byte
	for {
		c, err := s.tailer.next()
		if err != nil {
			return err
		}
		if c == nil {
			break
		}
		if s.needsProbe(c) {
			if err := s.examine(ctx); err != nil {
				return err
			}
		}
		if err := s.add(c, words[:0]); err != nil {
			s.stream.incomplete = true
			return err
		}
		if len(s.chunks) > 0 || len(s.buf) >= flushThreshold {
			if err := s.flush(); err != nil {
				return err
			}
		}
	}
	seen := s.tailer.Seen()
	s.stream.next = backlog.After(seen)
	if asked := s.wantAck.Load(); asked != 0 && asked <= seen && s.wantAck.CompareAndSwap(asked, 0) {
		s.appendRaw(respGetAck)
	}
	return s.flush()
}

func (s *sender) appendRaw(text string) {
	s.buf = append(s.buf, text...)
	s.end += int64(len(text))
}

// add buffers a change. If s.chunks is non-empty afterwards, it may alias c, and the caller must
// flush before reading the next change.
func (s *sender) add(c *backlog.Change, words [][]byte) error {
	if c.IsHandover() {
		return ErrSlotsMoving
	}
	if err := s.stream.limits.checkChange(c, s.stream.dialect); err != nil {
		return err
	}
	command, lost, err := s.stream.dialect.translate(c, words)
	if err != nil {
		return err
	}
	if lost {
		s.x.count(&s.stream.dropped, 1)
		if !s.warned {
			s.warned = true
			s.Log.Warn("dropping hash field TTLs from export; further drops are counted in INFO replication", "which", describeKey(c))
		}
	}
	if command == nil && s.stream.dialect.omitsDefinition(commandName(c.RESP)) {
		var line []string
		for _, word := range c.Args(words) {
			line = append(line, string(word))
		}
		s.Log.Warn(indexesOmitted, "commands", []byte(schema.Quote([][]string{line})[0]))
	}
	s.selectDB(c.DB)
	if c.Begins {
		s.appendRaw(respMulti)
	}
	if len(command) < flushThreshold {
		s.buf = append(s.buf, command...)
	} else {
		if int64(len(command)) <= s.maxTail { // copy only if the tail will retain it
			command = resp.AppendInSteps(nil, command)
		}
		s.seal()
		s.chunks = append(s.chunks, command)
	}
	s.end += int64(len(command))
	if c.Ends {
		s.appendRaw(respExec)
	}
	s.stream.inStep = (s.stream.inStep || c.Begins) && !c.Ends
	s.stream.next, s.stream.lastChangeEnd = c.Cursor.Next(), s.end
	return nil
}

func (s *sender) selectDB(db int) {
	if db != s.stream.db {
		text := strconv.Itoa(db)
		s.appendRaw(fmt.Sprintf("*2\r\n$6\r\nSELECT\r\n$%d\r\n%s\r\n", len(text), text))
		s.stream.db = db
	}
}

// replay sends commands that recreate the keys of type stream that the RDB file omitted. The
// replication stream cannot be resumed until replay succeeds.
func (s *sender) replay(file *rdbfile.File) error {
	w := resp.NewWriter(2, nil)
	err := file.Replay(func(db int, args [][]byte) error {
		s.selectDB(db)
		w.Reset(2)
		writeCommand(w, args)
		s.buf, s.end = append(s.buf, w.Bytes()...), s.end+int64(len(w.Bytes()))
		if len(s.buf) < flushThreshold {
			return nil
		}
		return s.flush()
	})
	if err != nil {
		return err
	}
	s.stream.incomplete, s.stream.lastChangeEnd = false, s.end
	return s.flush()
}

// seal moves buf to chunks.
func (s *sender) seal() {
	if len(s.buf) > 0 {
		s.chunks, s.buf = append(s.chunks, bytes.Clone(s.buf)), s.buf[:0]
	}
}

// flush appends the buffered output to the tail before writing it, because the replica may receive
// any prefix of a failed write.
func (s *sender) flush() error {
	s.seal()
	s.x.mu.Lock()
	t := &s.stream.tail
	for _, b := range s.chunks {
		t.add(b)
	}
	t.trim(s.maxTail)
	before := t.confirmed
	if !s.stream.incomplete && !s.probing {
		t.addMark(s.stream.lastChangeEnd, s.tailer.Seen())
	}
	if t.confirmed != before {
		s.x.notifyAckLocked()
	}
	s.x.mu.Unlock()
	err := writeAll(s.w, s.chunks)
	clear(s.chunks)
	s.chunks = s.chunks[:0]
	return err
}

func writeAll(w io.Writer, chunks [][]byte) error {
	for _, b := range chunks {
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return nil
}
