package keyspace

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/resp"
)

// Effects gathers what the running command does, for the journal (fsm/backlog/DESIGN.md). What
// expires is written there at once. The command's own effects follow when it has ended. Nothing
// of the state depends on any of this.
type Effects struct {
	log *backlog.Writer

	written []Written
	whole   bool // a whole database has changed
	// hidden are the expired keys that the command took for absent, and that are still stored.
	hidden []Written
	// fields are those that it has changed in a hash, if wantFields is set.
	fields     []ChangedField
	wantFields bool

	stated []stated
	words  [][]byte // of all stated effects
	memory []byte   // for keys and words
	large  bool     // there is more memory than that
	keys   [][]byte // for a Subject
}

// Written is a key that a command has changed or removed.
type Written struct {
	DB   int
	Key  []byte
	Type Type // of the last value that it had
}

// ChangedField is a field of a hash that a command has set, removed, or given another time.
type ChangedField struct {
	Name []byte
	Set  bool
}

// stated is an effect whose words begin at from.
type stated struct {
	about Written
	from  int
}

// NewEffects returns Effects that are written to log.
func NewEffects(log *backlog.Writer) *Effects { return &Effects{log: log} }

// Record has the effects of later Txns gathered in e; nil for none.
func (s *Space) Record(e *Effects) { s.effects = e }

// Effects returns where effects are gathered, nil if they are not.
func (t *Txn) Effects() *Effects { return t.effects }

// Begin begins a command. With fields, the changed fields of a hash are gathered, too.
func (e *Effects) Begin(fields bool) {
	if e.wantFields = fields; len(e.hidden) > 0 { // by reads, which not all nodes run
		e.End()
	}
}

// Changed says whether the command has changed anything.
func (e *Effects) Changed() bool { return len(e.written) > 0 || e.whole }

// Written returns the keys that it has changed, in order.
func (e *Effects) Written() []Written { return e.written }

// Hidden says that it took a key for absent which a copy still has, because its DEL is yet to come.
func (e *Effects) Hidden() bool { return len(e.hidden) > 0 }

// Fields returns the fields that it has changed, in order, if Begin has asked for them.
func (e *Effects) Fields() []ChangedField { return e.fields }

// Stated says whether any effect was stated.
func (e *Effects) Stated() bool { return len(e.stated) > 0 }

// Effect states an effect of the running command on a key. Its words are added to the result.
// Where no effects are gathered, that is nil, and its methods do nothing.
func (t *Txn) Effect(name string, key []byte, of Type) *Effects {
	return t.effects.State(Written{t.index, key, of}).Word(name).Arg(key)
}

// State begins an effect on a key, as yet without words.
func (e *Effects) State(about Written) *Effects {
	if e != nil {
		e.stated = append(e.stated, stated{about, len(e.words)})
	}
	return e
}

// Arg adds words that do not change while the command runs, such as its arguments.
func (e *Effects) Arg(words ...[]byte) *Effects {
	if e != nil {
		e.words = append(e.words, words...)
	}
	return e
}

// Copy adds a copy of a word.
func (e *Effects) Copy(word []byte) *Effects {
	if e != nil {
		e.words = append(e.words, e.keep(word))
	}
	return e
}

// Word adds a short word.
func (e *Effects) Word(word string) *Effects {
	var b [32]byte
	return e.Copy(append(b[:0], word...))
}

// Int adds a number.
func (e *Effects) Int(n int64) *Effects {
	var b [20]byte
	return e.Copy(strconv.AppendInt(b[:0], n, 10))
}

// keptWords is for how many words and keys memory is kept between commands, and keptBytes for how
// many of their bytes.
const (
	keptWords = 4096
	keptBytes = 64 << 10
)

// keep copies bytes until the command has ended. Where the memory is full, earlier ones stay in it.
func (e *Effects) keep(b []byte) []byte {
	if len(b) > keptBytes {
		e.large = true
		return resp.AppendInSteps(nil, b)
	}
	if len(b) > cap(e.memory)-len(e.memory) {
		e.large, e.memory = e.large || e.memory != nil, make([]byte, 0, keptBytes)
	}
	start := len(e.memory)
	e.memory = append(e.memory, b...)
	return e.memory[start:len(e.memory):len(e.memory)]
}

// Repeat writes a command as the effect on all keys that were changed.
func (e *Effects) Repeat(db int, args [][]byte) {
	s := backlog.Subject{DB: db, Keys: e.keys[:0]}
	for i := range e.written {
		w := &e.written[i]
		first := s.Keys[:min(len(s.Keys), 2)] // MOVE and LMOVE write a key twice
		if s.Type = w.Type.inJournal(); !slices.ContainsFunc(first, func(key []byte) bool { return bytes.Equal(key, w.Key) }) {
			s.Keys = append(s.Keys, w.Key)
		}
	}
	e.log.Add(&s, args)
	e.keys = s.Keys
}

// Flush writes the effects that were stated. A handler may only call it once it cannot meet
// anything expired any more, because that must be written first.
func (e *Effects) Flush() {
	if e != nil && len(e.stated) > 0 {
		e.flush(backlog.Command)
	}
}

func (e *Effects) flush(cause backlog.Cause) {
	for i, s := range e.stated {
		end := len(e.words)
		if i+1 < len(e.stated) {
			end = e.stated[i+1].from
		}
		e.add(s.about, cause, e.words[s.from:end])
	}
	e.Retract()
}

// Retract forgets the effects that were stated.
func (e *Effects) Retract() {
	clear(e.stated)
	clear(e.words)
	e.stated, e.words = e.stated[:0], e.words[:0]
}

// End writes what was stated, and forgets the command.
func (e *Effects) End() {
	e.Flush()
	if !e.large && max(cap(e.written), cap(e.hidden), cap(e.fields), cap(e.words)) <= keptWords {
		e.written, e.hidden, e.fields, e.memory = e.written[:0], e.hidden[:0], e.fields[:0], e.memory[:0]
		e.whole = false
		return
	}
	*e = Effects{log: e.log, wantFields: e.wantFields}
}

func (e *Effects) add(about Written, cause backlog.Cause, args [][]byte) {
	e.log.Add(&backlog.Subject{DB: about.DB, Keys: [][]byte{about.Key}, Type: about.Type.inJournal(), Cause: cause}, args)
}

func (t Type) inJournal() backlog.Type { return backlog.String + backlog.Type(t) }

func (w *Written) is(db int, key []byte) bool { return w.DB == db && bytes.Equal(w.Key, key) }

// wrote notes that the command changes or removes a key.
func (t *Txn) wrote(key []byte, of Type) {
	e := t.effects
	if e == nil {
		return
	}
	if n := len(e.written); n > 0 && e.written[n-1].is(t.index, key) {
		e.written[n-1].Type = of
		return
	}
	e.written = append(e.written, Written{t.index, e.keep(key), of})
}

// wroteAll notes that the command removes or moves all keys of a database.
func (s *Space) wroteAll(d *database) {
	if s.effects != nil && d.keys.Len() > 0 {
		s.effects.whole = true
	}
}

// hide notes that the command takes a stored key for absent.
func (e *Effects) hide(db int, key []byte) {
	if n := len(e.hidden); n == 0 || !e.hidden[n-1].is(db, key) {
		e.hidden = append(e.hidden, Written{DB: db, Key: e.keep(key)})
	}
}

// wroteField notes that the command changes a field of a hash.
func (e *Effects) wroteField(name []byte, set bool) {
	if e != nil && e.wantFields {
		e.fields = append(e.fields, ChangedField{e.keep(name), set})
	}
}

// replacesField writes the HDEL of an expired field that is about to be set.
func (h *HashEdit) replacesField(name []byte) {
	e := h.t.effects
	if e == nil || h.m.Fading() == 0 {
		return
	}
	if old, stored := h.m.Get(name, 0); stored && h.t.expired(Deadline(old.Expires)) {
		e.add(Written{h.t.index, h.key, Hash}, backlog.Expired, [][]byte{wordHDel, h.key, name})
	}
}

// removeDueFields removes up to most expired fields of a hash, and writes their HDEL.
func (t *Txn) removeDueFields(key []byte, h HashValue, most int) (removed int) {
	e := t.space.effects
	if e == nil {
		return h.RemoveDue(t.at.Logged, most, nil)
	}
	e.State(Written{t.index, key, Hash}).Arg(wordHDel, key)
	removed = h.RemoveDue(t.at.Logged, most, func(name []byte) { e.Copy(name) })
	e.flush(backlog.Expired)
	e.End()
	return removed
}

var wordDel, wordHDel = []byte("DEL"), []byte("HDEL")

// mostHidden is among how many hidden keys one is searched. If it stays there, the effect is only
// longer than it need be.
const mostHidden = 8

// removed writes the DEL of a key that no command has removed.
func (e *Effects) removed(key Written, cause backlog.Cause) {
	if e == nil {
		return
	}
	e.add(key, cause, [][]byte{wordDel, key.Key})
	if len(e.hidden) <= mostHidden {
		e.hidden = slices.DeleteFunc(e.hidden, func(w Written) bool { return w.is(key.DB, key.Key) })
	}
}

// kind is the type of the value that is stored with this object, which may be nil.
func (o *object) kind() Type { return Entry{obj: o}.Type() }
