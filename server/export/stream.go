package export

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/resp"
)

// stream is all that follows one RDB file, over any number of connections. Its id is random, so
// id and offset name bytes that this process has sent, and nothing else.
type stream struct {
	id      string
	dialect dialect

	// Guarded by Exports.mu:
	tail    tail
	served  *Replica // nil between connections
	dropped int64    // how often a hash has lost expiry times

	// These belong to the Replica that is served. They describe the end of the tail.
	next    backlog.Cursor // of the first change that is not in the tail
	db      int            // that the replica has selected; -1 at first
	changed int64          // the offset at which the last change ends; PINGs may follow
	torn    bool           // it lacks changes, so it cannot be continued
}

// firstOffset is not 0, because RedisShake acknowledges no offset of 0, and would wait for ever.
const firstOffset = 1

func newStream(d dialect, index uint64) *stream {
	return &stream{
		id: randomID(), dialect: d, tail: tail{start: firstOffset, end: firstOffset},
		next: backlog.After(index), db: -1, changed: firstOffset,
	}
}

const (
	sayMulti  = "*1\r\n$5\r\nMULTI\r\n"
	sayExec   = "*1\r\n$4\r\nEXEC\r\n"
	sayPing   = "*1\r\n$4\r\nPING\r\n"
	sayGetAck = "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"
)

// gathered is how many bytes are gathered for one write.
const gathered = 64 << 10

// sender writes a stream to one connection.
type sender struct {
	*Replica
	w      io.Writer
	buf    []byte
	pieces [][]byte // come before buf
	end    int64    // the offset after pieces and buf
	keep   int64    // how many bytes the tail may have
	warned bool
}

// run sends changes until something ends the connection.
func (s *sender) run(ctx context.Context) error {
	for {
		if err := s.catchUp(); err != nil {
			s.stream.torn = s.stream.torn || len(s.buf) > 0
			return err
		}
		select {
		case <-s.from.woken:
		case <-s.from.sure: // so a replica only hears from a node that is up to date
			s.say(sayPing)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// catchUp sends all changes that the journal has.
func (s *sender) catchUp() error {
	var words [8][]byte
	for {
		c, err := s.from.next()
		if err != nil {
			return err
		}
		if c == nil {
			break
		}
		if err := s.add(c, words[:0]); err != nil {
			s.stream.torn = true
			return err
		}
		if len(s.pieces) > 0 || len(s.buf) >= gathered {
			if err := s.flush(); err != nil {
				return err
			}
		}
	}
	seen := s.from.Seen()
	s.stream.next = backlog.After(seen)
	if asked := s.asked.Load(); asked != 0 && asked <= seen && s.asked.CompareAndSwap(asked, 0) {
		s.say(sayGetAck)
	}
	return s.flush()
}

func (s *sender) say(text string) {
	s.buf = append(s.buf, text...)
	s.end += int64(len(text))
}

// add gathers a change. If pieces has anything then, flush before the next one.
func (s *sender) add(c *backlog.Change, words [][]byte) error {
	command, lost, err := s.stream.dialect.say(c, words)
	if err != nil {
		return err
	}
	if lost {
		s.x.count(&s.stream.dropped, 1)
		if !s.warned {
			s.warned = true
			s.Log.Warn("fields lose their expiry in an export; INFO replication counts further ones", "which", subjectOf(c))
		}
	}
	s.selectDB(c.DB)
	if c.Begins {
		s.say(sayMulti)
	}
	if len(command) < gathered {
		s.buf = append(s.buf, command...)
	} else {
		if int64(len(command)) <= s.keep { // else the tail drops it at once
			command = resp.AppendInSteps(nil, command)
		}
		s.cut()
		s.pieces = append(s.pieces, command)
	}
	s.end += int64(len(command))
	if c.Ends {
		s.say(sayExec)
	}
	s.stream.next, s.stream.changed = c.Cursor.Next(), s.end
	return nil
}

func (s *sender) selectDB(db int) {
	if db != s.stream.db {
		text := strconv.Itoa(db)
		s.say(fmt.Sprintf("*2\r\n$6\r\nSELECT\r\n$%d\r\n%s\r\n", len(text), text))
		s.stream.db = db
	}
}

// replay sends the streams that a file has omitted. Until it has succeeded, the stream is torn.
func (s *sender) replay(file *fsm.RDB) error {
	w := resp.NewWriter(2, nil)
	err := file.Replay(func(db int, args [][]byte) error {
		s.selectDB(db)
		w.Reset(2)
		writeCommand(w, args)
		s.buf, s.end = append(s.buf, w.Bytes()...), s.end+int64(len(w.Bytes()))
		if len(s.buf) < gathered {
			return nil
		}
		return s.flush()
	})
	if err != nil {
		return err
	}
	s.stream.torn, s.stream.changed = false, s.end
	return s.flush()
}

// cut makes a piece of buf.
func (s *sender) cut() {
	if len(s.buf) > 0 {
		s.pieces, s.buf = append(s.pieces, bytes.Clone(s.buf)), s.buf[:0]
	}
}

// flush puts what was gathered into the tail, and only then writes it: the replica may have
// any part of a write that fails.
func (s *sender) flush() error {
	s.cut()
	s.x.mu.Lock()
	t := &s.stream.tail
	for _, b := range s.pieces {
		t.add(b)
	}
	t.shorten(s.keep)
	before := t.confirmed
	if !s.stream.torn {
		t.reach(s.stream.changed, s.from.Seen())
	}
	if t.confirmed != before {
		s.x.tellLocked()
	}
	s.x.mu.Unlock()
	err := writeAll(s.w, s.pieces)
	clear(s.pieces)
	s.pieces = s.pieces[:0]
	return err
}

func writeAll(w io.Writer, pieces [][]byte) error {
	for _, b := range pieces {
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return nil
}
