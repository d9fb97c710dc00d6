package script

import (
	"bytes"
	"cmp"
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/resp"
)

// The limits of what a cluster knows. SCRIPT FLUSH makes room.
const (
	// MaxSource is how long a script may be.
	MaxSource = 1 << 20
	// mostPassing is how many scripts are known only because EVAL brought them, and
	// passingBytes how much memory they may take together. The one that has not been run for
	// the longest time is forgotten first.
	mostPassing  = 500
	passingBytes = 16 << 20
	// loadedBytes is how much memory the scripts of SCRIPT LOAD may take.
	loadedBytes = 64 << 20
	// scriptCost is what a script takes besides its text.
	scriptCost = 2048
)

// Script is a script that clients may run by its hash.
type Script struct {
	// Name is the SHA-1 of the text in hexadecimal digits.
	Name string
	Text []byte
	// Loaded says that SCRIPT LOAD brought it: it is not forgotten.
	Loaded bool
	// Used is the index of the log entry that last ran it, unless it is Loaded.
	Used uint64
	Flags

	code *lua.Proto // nil after a restart, until a log entry runs it
}

// New checks and compiles a script.
func New(text []byte) (*Script, error) {
	if len(text) > MaxSource {
		return nil, resp.Error("ERR a script may have at most 1 MB of source")
	}
	s, source, err := read(bytes.Clone(text))
	if err != nil {
		return nil, err
	}
	s.code, err = compile(source)
	return s, err
}

// read returns a script that is not compiled yet, and its source without the first line, if
// that is a shebang.
func read(text []byte) (s *Script, source []byte, err error) {
	flags, source, err := shebang(text)
	if err != nil {
		return nil, nil, err
	}
	sum := sha1.Sum(text)
	return &Script{Name: hex.EncodeToString(sum[:]), Text: text, Flags: flags}, source, nil
}

func compile(source []byte) (*lua.Proto, error) {
	code, err := lua.Compile(chunkName, source)
	if err != nil {
		return nil, resp.Error("ERR Error compiling script (new function): " + err.Error())
	}
	return code, nil
}

// OnlyReads says whether a script declares that it never writes. A nil script does not.
func (s *Script) OnlyReads() bool { return s != nil && s.Flags&NoWrites != 0 }

func (s *Script) cost() int { return len(s.Text) + scriptCost }

// Catalog finds scripts by their name or text, and functions. It never changes: with a new script comes a new
// one.
type Catalog struct {
	byName, byText *index
	count          int
	Libraries      Libraries
}

// NameLen is the length of a script's name.
const NameLen = 2 * sha1.Size

// nameKey returns the key of a name, which may have capitals. ok is false if it is no hash.
func nameKey(name []byte) (key uint64, ok bool) {
	if len(name) != NameLen {
		return 0, false
	}
	var sum [8]byte
	_, err := hex.Decode(sum[:], name[:16])
	return binary.BigEndian.Uint64(sum[:]), err == nil
}

// textKey is a quick hash of a text: EVAL of a known script needs no SHA-1.
func textKey(text []byte) uint64 {
	h := uint64(len(text)) * 0x9e3779b97f4a7c15
	mix := func(x uint64) {
		hi, lo := bits.Mul64(x^0xa0761d6478bd642f, h^0xe7037ed1a0b428db)
		h = hi ^ lo
	}
	for ; len(text) >= 8; text = text[8:] {
		mix(binary.LittleEndian.Uint64(text))
	}
	var rest [8]byte
	copy(rest[:], text)
	mix(binary.LittleEndian.Uint64(rest[:]))
	return h
}

// Find returns the script with this name, nil if there is none.
func (k Catalog) Find(name []byte) *Script {
	key, ok := nameKey(name)
	if !ok {
		return nil
	}
	for _, s := range k.byName.find(key) {
		if string(name) == s.script.Name || equalFold(name, s.script.Name) {
			return s.script
		}
	}
	return nil
}

// equalFold compares a name that may have capitals with one that has none.
func equalFold(b []byte, name string) bool {
	for i := range len(name) {
		c := b[i]
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != name[i] {
			return false
		}
	}
	return true
}

// FindText returns the script with this text, nil if there is none.
func (k Catalog) FindText(text []byte) *Script {
	for _, s := range k.byText.find(textKey(text)) {
		if bytes.Equal(text, s.script.Text) {
			return s.script
		}
	}
	return nil
}

// Known are the scripts that a cluster knows. They are replicated state.
type Known struct {
	Catalog
	passing        []*Script // those that are not Loaded
	passed, loaded int       // bytes of those that are not Loaded, and of those that are
	evicted        int64     // forgotten since this process started
	moment         int64
}

// Load keeps a script until SCRIPT FLUSH.
func (k *Known) Load(text []byte) (*Script, error) {
	s := k.FindText(text)
	if s != nil && s.Loaded {
		return s, nil
	}
	known, err := s != nil, error(nil)
	if !known {
		s, err = New(text)
	}
	if err == nil && k.loaded+s.cost() > loadedBytes {
		err = resp.Error("ERR the loaded scripts would take more than 64 MB: SCRIPT FLUSH forgets them")
	}
	if err != nil {
		return nil, err
	}
	if known {
		k.drop(s)
	}
	s.Loaded, s.Used = true, 0
	k.add(s)
	return s, nil
}

// Learn keeps a script that EVAL has brought, for as long as it is among those run last. at
// is the index of the log entry.
func (k *Known) Learn(text []byte, at uint64) (*Script, error) {
	if s := k.FindText(text); s != nil {
		s.use(at)
		return s, nil
	}
	s, err := New(text)
	if err != nil {
		return nil, err
	}
	for len(k.passing) >= mostPassing || len(k.passing) > 0 && k.passed+s.cost() > passingBytes {
		k.drop(k.oldest())
		k.evicted++
	}
	s.Used = at
	k.add(s)
	return s, nil
}

// use notes that a log entry runs a script.
func (s *Script) use(at uint64) {
	if !s.Loaded {
		s.Used = at
	}
}

// oldest returns the script to forget first.
func (k *Known) oldest() *Script {
	return slices.MinFunc(k.passing, func(a, b *Script) int {
		if a.Used == b.Used { // a restored replica has them in another order
			return cmp.Compare(a.Name, b.Name)
		}
		return cmp.Compare(a.Used, b.Used)
	})
}

func (k *Known) add(s *Script) {
	key, _ := nameKey([]byte(s.Name))
	k.byName, k.byText = k.byName.with(key, s), k.byText.with(textKey(s.Text), s)
	k.count++
	if s.Loaded {
		k.loaded += s.cost()
		return
	}
	k.passing = append(k.passing, s)
	k.passed += s.cost()
}

// drop forgets a known script that is not Loaded.
func (k *Known) drop(s *Script) {
	key, _ := nameKey([]byte(s.Name))
	k.byName, k.byText = k.byName.without(key, s), k.byText.without(textKey(s.Text), s)
	k.count--
	k.passing = slices.DeleteFunc(k.passing, func(other *Script) bool { return other == s })
	k.passed -= s.cost()
}

// Flush forgets all scripts.
func (k *Known) Flush() {
	*k = Known{Catalog: Catalog{Libraries: k.Libraries}, evicted: k.evicted, moment: k.moment}
}

// Moment returns the time that a script sees, in microseconds. now is the log's. Programs make
// unique names of it, so no two scripts get the same. The clock may be put back, too.
func (k *Known) Moment(now int64) int64 {
	const second = 1_000_000
	if k.moment++; k.moment < now || k.moment > now+second {
		k.moment = now
	}
	return k.moment
}

// LastMoment is what Moment returned last.
func (k *Known) LastMoment() int64 { return k.moment }

// Len is how many scripts are known.
func (k Catalog) Len() int { return k.count }

// Bytes is how much memory they take as text.
func (k *Known) Bytes() int { return k.passed + k.loaded }

// Evicted is how many scripts were forgotten, since this process started, because others
// came.
func (k *Known) Evicted() int64 { return k.evicted }

// Each calls fn for all scripts, in an order that is the same on all replicas.
func (k *Known) Each(fn func(*Script)) { k.byName.each(fn) }

// RestoreMoment sets what Moment returned last.
func (k *Known) RestoreMoment(last int64) { k.moment = last }

// Restore adds a script from a snapshot. It is compiled when it is needed. ok is false if it
// is there already, or can be no script.
func (k *Known) Restore(text []byte, loaded bool, used uint64) (ok bool) {
	s, _, err := read(text)
	if err != nil || k.FindText(text) != nil {
		return false
	}
	s.Loaded, s.Used = loaded, used
	k.add(s)
	return true
}
