package keyspace

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/resp"
)

// Effects records the changes made by the running command as commands for the replication backlog
// (see fsm/backlog/DESIGN.md). Expirations are written immediately; the command's own effects
// follow when it ends. The replicated state never depends on Effects.
type Effects struct {
	log *backlog.Writer

	written        []Written     // at most maxWritten; see packed
	affected       backlog.Types // types of the values that were changed, removed or overwritten
	wholeDBChanged bool          // an entire database changed
	// packed holds the keys that belong before the last one of written, once that is full.
	packed *keyList[writtenTag]
	// hidden lists the expired but still stored keys that the command treated as absent, up to maxHiddenScan+1.
	hidden []Written
	// fields lists the changed hash fields, if wantFields is set.
	fields     []ChangedField
	wantFields bool

	pending    []pendingEffect
	words      [][]byte // arguments of all pending effects
	buf        []byte   // backs the keys and words
	overflowed bool     // the command outgrew buf or written, so End does not reuse the buffers
	keys       [][]byte // scratch space for a backlog.Subject
}

// Written is a key that a command changed or removed.
type Written struct {
	DB   int
	Key  []byte
	Type Type // type of its last value
}

// writtenTag is a Written without its key.
type writtenTag struct {
	db int
	of Type
}

// ChangedField is a hash field that a command set, removed or gave a new deadline.
type ChangedField struct {
	Name []byte
	Set  bool
}

// pendingEffect is an effect whose arguments start at Effects.words[from].
type pendingEffect struct {
	subject Written
	from    int
	stream  *backlog.Stream // may be nil
}

// NewEffects returns an Effects that writes to log.
func NewEffects(log *backlog.Writer) *Effects { return &Effects{log: log} }

// SetEffects makes later Txns record their effects in e. A nil e disables recording.
func (s *Space) SetEffects(e *Effects) { s.effects = e }

// Effects returns the effect recorder, or nil if recording is disabled.
func (t *Txn) Effects() *Effects { return t.effects }

// Begin starts a command. If fields is set, changed hash fields are recorded too.
func (e *Effects) Begin(fields bool) {
	if e.wantFields = fields; len(e.hidden) > 0 { // left over from read commands, which not every replica runs
		e.End()
	}
}

// Changed reports whether the command changed anything.
func (e *Effects) Changed() bool { return len(e.written) > 0 || e.wholeDBChanged }

// FirstWritten returns the first key that the command changed. There must be one.
func (e *Effects) FirstWritten() Written { return e.written[0] }

// EachWritten yields the keys that the command changed, in order.
func (e *Effects) EachWritten(yield func(Written) bool) {
	for i, w := range e.written {
		if i == maxWritten-1 && e.packed != nil {
			for tag, key := range taggedKeys(e.packed) {
				if !yield(Written{tag.db, key, tag.of}) {
					return
				}
			}
		}
		if !yield(w) {
			return
		}
	}
}

// Hidden reports whether the command treated an expired key as absent before the key's DEL was
// written to the backlog. A downstream replica still has such a key.
func (e *Effects) Hidden() bool { return len(e.hidden) > 0 }

// Fields returns the hash fields that the command changed, in order, if Begin requested them.
func (e *Effects) Fields() []ChangedField { return e.fields }

// HasPending reports whether an effect was started and not yet flushed.
func (e *Effects) HasPending() bool { return len(e.pending) > 0 }

// Effect starts an effect of the running command on key; append its arguments to the result. If
// recording is disabled, the result is nil and its methods do nothing.
func (t *Txn) Effect(name string, key []byte, of Type) *Effects {
	return t.effects.Start(Written{t.index, key, of}).Word(name).Arg(key)
}

// Start starts an effect on a key, with no arguments yet.
func (e *Effects) Start(about Written) *Effects {
	if e != nil {
		e.pending = append(e.pending, pendingEffect{subject: about, from: len(e.words)})
	}
	return e
}

// Arg appends arguments without copying them. They must not change while the command runs.
func (e *Effects) Arg(words ...[]byte) *Effects {
	if e != nil {
		e.words = append(e.words, words...)
	}
	return e
}

// Value appends a stored string, without joining its chunks.
func (e *Effects) Value(text Text) *Effects {
	if e == nil || text.Len() <= ChunkSize {
		return e.Arg(text.Chunk(0))
	}
	var chunks [][]byte
	text.Each(func(chunk []byte) { chunks = append(chunks, chunk) })
	return e.Stream(text.Len(), func(write func([]byte)) {
		for _, chunk := range chunks {
			write(chunk)
		}
	})
}

// Stream appends an argument of n bytes, which each produces when the effect is flushed. An effect may have only one.
func (e *Effects) Stream(n int, each func(write func(chunk []byte))) *Effects {
	if e != nil {
		p := &e.pending[len(e.pending)-1]
		p.stream = &backlog.Stream{At: len(e.words) - p.from, Len: n, Each: each}
	}
	return e.Arg(nil)
}

// Copy appends a copy of word.
func (e *Effects) Copy(word []byte) *Effects {
	if e != nil {
		e.words = append(e.words, e.clone(word))
	}
	return e
}

// Word appends a short string.
func (e *Effects) Word(word string) *Effects {
	var b [32]byte
	return e.Copy(append(b[:0], word...))
}

// Int appends a number.
func (e *Effects) Int(n int64) *Effects {
	var b [20]byte
	return e.Copy(strconv.AppendInt(b[:0], n, 10))
}

// Limits on the buffers retained between commands.
const (
	maxRetainedWords = 4096
	maxRetainedBytes = 64 << 10
)

// maxWritten is the number of changed keys beyond which they are packed.
const maxWritten = 2048

// clone returns a copy of b that is valid until the command ends. Earlier copies stay valid when
// the buffer is replaced.
func (e *Effects) clone(b []byte) []byte {
	if len(b) > maxRetainedBytes {
		e.overflowed = true
		return resp.AppendInSteps(nil, b)
	}
	if len(b) > cap(e.buf)-len(e.buf) {
		e.overflowed, e.buf = e.overflowed || e.buf != nil, make([]byte, 0, maxRetainedBytes)
	}
	start := len(e.buf)
	e.buf = append(e.buf, b...)
	return e.buf[start:len(e.buf):len(e.buf)]
}

// Repeat writes the command args to the backlog unchanged, as the effect on all keys that it
// changed.
func (e *Effects) Repeat(db int, args [][]byte) {
	if e.packed != nil {
		e.repeatPacked(db, args)
		return
	}
	s := backlog.Subject{DB: db, Keys: e.keys[:0], Affected: e.affected}
	for i := range e.written {
		w := &e.written[i]
		repeated := i > 0 && bytes.Equal(s.Keys[0], w.Key) || len(s.Keys) > 1 && bytes.Equal(s.Keys[1], w.Key) // by MOVE or LMOVE
		if s.Type = backlog.Type(w.Type); !repeated {
			s.Keys = append(s.Keys, w.Key)
		}
	}
	e.log.Add(&s, args)
	e.keys = s.Keys
}

// repeatPacked is Repeat without a slice of all keys.
func (e *Effects) repeatPacked(db int, args [][]byte) {
	keys := func(yield func([]byte) bool) {
		var first [][]byte // Repeat lists the first two keys only once
		for w := range e.EachWritten {
			if slices.ContainsFunc(first, func(key []byte) bool { return bytes.Equal(key, w.Key) }) {
				continue
			}
			if len(first) < 2 {
				first = append(first, w.Key)
			}
			if !yield(w.Key) {
				return
			}
		}
	}
	s := backlog.Subject{DB: db, Type: backlog.Type(e.written[maxWritten-1].Type), Affected: e.affected}
	e.log.AddStreamed(&s, args, &backlog.Stream{Keys: keys})
}

// AddKeyless writes a command that concerns no key to the backlog.
func (e *Effects) AddKeyless(db int, args [][]byte) { e.log.Add(&backlog.Subject{DB: db}, args) }

// Flush writes the pending effects. Expirations must be written first, so a handler may call Flush
// only when it can no longer encounter an expired key or field.
func (e *Effects) Flush() {
	if e != nil && len(e.pending) > 0 {
		e.flush(backlog.Command)
	}
}

func (e *Effects) flush(cause backlog.Cause) {
	for i, s := range e.pending {
		end := len(e.words)
		if i+1 < len(e.pending) {
			end = e.pending[i+1].from
		}
		e.add(s.subject, cause, e.words[s.from:end], s.stream)
	}
	e.Retract()
}

// Retract discards the pending effects.
func (e *Effects) Retract() {
	clear(e.pending)
	clear(e.words)
	e.pending, e.words = e.pending[:0], e.words[:0]
}

// End flushes the pending effects and resets e for the next command.
func (e *Effects) End() {
	e.Flush()
	if !e.overflowed && max(cap(e.written), cap(e.hidden), cap(e.fields), cap(e.words)) <= maxRetainedWords {
		e.written, e.hidden, e.fields, e.buf = e.written[:0], e.hidden[:0], e.fields[:0], e.buf[:0]
		e.wholeDBChanged, e.affected = false, 0
		return
	}
	*e = Effects{log: e.log, wantFields: e.wantFields}
}

func (e *Effects) add(about Written, cause backlog.Cause, args [][]byte, stream *backlog.Stream) {
	s := backlog.Subject{DB: about.DB, Keys: [][]byte{about.Key}, Type: backlog.Type(about.Type), Cause: cause}
	if cause == backlog.Command {
		s.Affected = e.affected
	}
	e.log.AddStreamed(&s, args, stream)
}

func (w *Written) is(db int, key []byte) bool { return w.DB == db && bytes.Equal(w.Key, key) }

// recordWrite records that the command changed or removed key.
func (t *Txn) recordWrite(key []byte, of Type) {
	e := t.effects
	if e == nil {
		return
	}
	e.recordType(of)
	if n := len(e.written); n > 0 && e.written[n-1].is(t.index, key) {
		e.written[n-1].Type = of
		return
	}
	if len(e.written) == maxWritten {
		e.packLast()
	}
	e.written = append(e.written, Written{t.index, e.clone(key), of})
}

// packLast moves the last key of written to packed.
func (e *Effects) packLast() {
	if e.packed == nil {
		e.packed, e.overflowed = new(keyList[writtenTag]), true
	}
	last := e.written[maxWritten-1]
	appendKey(e.packed, writtenTag{last.DB, last.Type}, last.Key)
	e.written = e.written[:maxWritten-1]
}

// recordType records that the command changed, removed or overwrote a value of type t.
func (e *Effects) recordType(t Type) { e.affected = e.affected.With(backlog.Type(t)) }

// recordDBWrite records that the command removed or moved every key of d.
func (s *Space) recordDBWrite(d *database) {
	if d.keys.Len() == 0 {
		return
	}
	if s.changed = true; s.effects != nil {
		s.effects.wholeDBChanged = true
	}
}

// recordHidden records that the command treated a stored key as absent.
func (e *Effects) recordHidden(db int, key []byte) {
	if n := len(e.hidden); n == 0 || n <= maxHiddenScan && !e.hidden[n-1].is(db, key) {
		e.hidden = append(e.hidden, Written{DB: db, Key: e.clone(key)})
	}
}

// RecordField records that the command changed a hash field.
func (e *Effects) RecordField(name []byte, set bool) {
	if e != nil && e.wantFields {
		e.fields = append(e.fields, ChangedField{e.clone(name), set})
	}
}

var wordDel, wordHDel = []byte("DEL"), []byte("HDEL")

// maxHiddenScan is the longest Effects.hidden list that is searched for a removed key. Leaving the
// key in the list is safe: it only makes the command's effect longer than necessary.
const maxHiddenScan = 8

// recordRemoval writes a DEL to the backlog for an expired or evicted key.
func (e *Effects) recordRemoval(key Written, cause backlog.Cause) {
	if e == nil {
		return
	}
	e.add(key, cause, [][]byte{wordDel, key.Key}, nil)
	if len(e.hidden) <= maxHiddenScan {
		e.hidden = slices.DeleteFunc(e.hidden, func(w Written) bool { return w.is(key.DB, key.Key) })
	}
}
