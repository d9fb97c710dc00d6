package keyspace

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/raftkv/raftkv/fsm/journal"
	"github.com/raftkv/raftkv/resp"
)

// Effects gathers what the running command does, for the journal (fsm/journal/DESIGN.md). What
// expires is written there at once. The command's own effects follow when it has ended. Nothing
// of the state depends on any of this.
type Effects struct {
	log *journal.Writer
	now int64 // the entry's time, by the log's clock; that of a Txn may be earlier

	written []Written
	whole   bool // a whole database has changed
	// hidden are the expired keys that the command took for absent, and that are still stored.
	hidden []Written
	// revived says that it has used a key that has expired by now, but not by its Txn's time.
	revived bool

	stated []stated
	words  [][]byte // of all stated effects
	memory []byte   // for keys and words
	keys   [][]byte // for a Subject
}

// Written is a key that a command has changed or removed.
type Written struct {
	DB   int
	Key  []byte
	Type Type // of the last value that it had
}

// stated is an effect whose words begin at from.
type stated struct {
	about Written
	from  int
}

// NewEffects returns Effects that are written to log.
func NewEffects(log *journal.Writer) *Effects { return &Effects{log: log} }

// Record has the effects of an entry at the logged time now gathered in e; nil for none.
func (s *Space) Record(e *Effects, now int64) {
	if s.effects = e; e != nil {
		e.now = now
	}
}

// Effects returns where effects are gathered, nil if they are not.
func (t *Txn) Effects() *Effects { return t.effects }

// Changed says whether the command has changed anything.
func (e *Effects) Changed() bool { return len(e.written) > 0 || e.whole }

// Written returns the keys that it has changed, in order.
func (e *Effects) Written() []Written { return e.written }

// Hidden says that it took a key for absent which a copy still has, because its DEL is yet to come.
func (e *Effects) Hidden() bool { return len(e.hidden) > 0 }

// Revived says that it used a key which a copy may lack, because it has expired by the entry's
// time. Only a Txn with an earlier time can do that.
func (e *Effects) Revived() bool { return e.revived }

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
		return resp.AppendInSteps(nil, b)
	}
	if len(b) > cap(e.memory)-len(e.memory) {
		e.memory = make([]byte, 0, keptBytes)
	}
	start := len(e.memory)
	e.memory = append(e.memory, b...)
	return e.memory[start:len(e.memory):len(e.memory)]
}

// Repeat writes a command as the effect on all keys that were changed.
func (e *Effects) Repeat(db int, args [][]byte) {
	s := journal.Subject{DB: db, Keys: e.keys[:0]}
	for i := range e.written {
		s.Keys, s.Type = append(s.Keys, e.written[i].Key), e.written[i].Type.inJournal()
	}
	e.log.Add(&s, args)
	e.keys = s.Keys
}

// Flush writes the effects that were stated.
func (e *Effects) Flush() {
	for i, s := range e.stated {
		end := len(e.words)
		if i+1 < len(e.stated) {
			end = e.stated[i+1].from
		}
		e.add(s.about, journal.Command, e.words[s.from:end])
	}
	e.Retract()
}

// Retract forgets the effects that were stated.
func (e *Effects) Retract() {
	clear(e.stated)
	clear(e.words)
	e.stated, e.words = e.stated[:0], e.words[:0]
}

// Forget prepares for the next command.
func (e *Effects) Forget() {
	e.Retract()
	if max(cap(e.written), cap(e.hidden), cap(e.words)) > keptWords {
		e.written, e.hidden, e.stated, e.words, e.keys = nil, nil, nil, nil, nil
	}
	clear(e.written)
	clear(e.hidden)
	clear(e.keys)
	e.written, e.hidden, e.keys, e.memory = e.written[:0], e.hidden[:0], e.keys[:0], e.memory[:0]
	e.whole, e.revived = false, false
}

func (e *Effects) add(about Written, cause journal.Cause, args [][]byte) {
	e.log.Add(&journal.Subject{DB: about.DB, Keys: [][]byte{about.Key}, Type: about.Type.inJournal(), Cause: cause}, args)
}

func (t Type) inJournal() journal.Type { return journal.String + journal.Type(t) }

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

// met notes that the command has looked at a stored key that has expired by the entry's time.
func (e *Effects) met(db int, key []byte, exists bool) {
	if exists {
		e.revived = true
	} else if n := len(e.hidden); n == 0 || !e.hidden[n-1].is(db, key) {
		e.hidden = append(e.hidden, Written{DB: db, Key: e.keep(key)})
	}
}

var wordDel, wordHDel = []byte("DEL"), []byte("HDEL")

// mostHidden is among how many hidden keys one is searched. If it stays there, the effect is only
// longer than it need be.
const mostHidden = 8

// removed writes the DEL of a key that no command has removed.
func (e *Effects) removed(key Written, cause journal.Cause) {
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
