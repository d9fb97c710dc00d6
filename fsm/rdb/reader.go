package rdb

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
)

// Reader reads an RDB file of Redis up to 8.12 or Valkey up to 9.2, record by record. It holds
// one value at a time, and does not look inside collections: RESTORE checks those. Source:
// redis/src/rdb.c:rdbLoadRioWithLoadingCtx.
type Reader struct {
	// SkipValues makes Next pass over the values of keys in a fixed amount of memory. Their
	// records then have no Value. It may be changed between calls.
	SkipValues bool
	// MaxValue is the longest Value: a key with a longer one is Foreign. It begins as the
	// constant of that name.
	MaxValue int

	s          source
	version    int
	db         int
	record     Record
	key, value []byte
	templates  []template // ordered by ID
	err        error      // what Next returns from now on
}

// MaxValue is the longest string, and the longest payload, that a command can carry.
const MaxValue = 512 << 20

// Record is a part of a file.
type Record struct {
	What What
	DB   int
	// Key is a key, or the name of an auxiliary field. It is nil in a Foreign record that is
	// not about a key; the key without a name is empty, but not nil.
	Key []byte
	// Expires is in Unix milliseconds, 0 for never. It may have passed.
	Expires int64
	Kind    Kind
	// Value is the plain bytes of a String, a payload for RESTORE of any other Kind, the
	// value of an auxiliary field, or the code of a library.
	Value []byte
	// Size is how long the Value of a key is, also if it was passed over.
	Size int64
	// Keys is how many keys Sizes announces. That includes some that may have expired.
	Keys int
	// Why says what a Foreign record is, such as "a value of the module type ReJSON-RL". It is
	// the same for all of a sort, so that they can be counted.
	Why string
	// Lost is what a Value has that RESTORE does not keep.
	Lost []Loss
}

// What is a sort of records.
type What uint8

// The sorts of records.
const (
	Aux     What = iota + 1 // an auxiliary field, such as redis-ver
	Library                 // of functions
	Sizes                   // of the database that begins; files before Redis 3.2 have none
	Value                   // a key with its value
	Foreign                 // what we cannot take, and have stepped over
)

// Loss is a part of a value that we have no place for, in words for a report.
type Loss string

// What can be lost of a value.
const (
	LostKeyMeta      Loss = "data that a module has attached to the key"
	LostProducers    Loss = "the IDs by which XADD IDMP knows an entry that is sent twice"
	LostRelease      Loss = `the mark of entries that XNACK has released: they are pending for the consumer ""`
	LostMemberExpiry Loss = "the expiry times of the set's members: they stay until they are removed"
	LostNoEvict      Loss = "the protection from eviction that BLESS has given the key"
)

// What is wrong with a file. The errors of a Reader wrap one of these, or that of its input.
var (
	ErrNotRDB   = errors.New("not an RDB file")
	ErrNewer    = errors.New("the RDB file is of a newer server")
	ErrCutOff   = errors.New("the RDB file is cut off")
	ErrChecksum = errors.New("the checksum of the RDB file is wrong")
	ErrDamaged  = errors.New("the RDB file is damaged")
)

// NewReader reads the header of a file. If r is a *bufio.Reader, no byte behind the file is
// taken from it; but nobody else may use it until Next has returned io.EOF.
func NewReader(r io.Reader) (*Reader, error) {
	in, buffered := r.(*bufio.Reader)
	if !buffered {
		in = bufio.NewReaderSize(r, filePiece)
	}
	file := &Reader{MaxValue: MaxValue, s: source{in: in}, key: []byte{}, value: []byte{}}
	if err := file.header(); err != nil {
		return nil, err
	}
	return file, nil
}

// Version is the version of the file's format.
func (r *Reader) Version() int { return r.version }

// Offset is how many bytes of the file have been read.
func (r *Reader) Offset() int64 { return r.s.offset() }

// Next returns the next record, which is valid until the next call. It returns io.EOF at the
// end of the file, if the checksum is right or the file has none. Any other error is final too.
func (r *Reader) Next() (*Record, error) {
	const spare = 4 << 20 // larger buffers are not kept
	if cap(r.key)+cap(r.value)+cap(r.s.packed) > spare {
		r.key, r.value, r.s.packed = []byte{}, []byte{}, nil
	}
	r.reset()
	for r.err == nil {
		r.step(r.s.byte())
		if r.s.err != nil {
			r.err = r.located(r.s.err)
		} else if r.record.isGuard() {
			r.reset()
		} else if r.record.What != 0 {
			r.record.DB = r.db
			return &r.record, nil
		}
	}
	return nil, r.err
}

func (r *Reader) reset() { r.record = Record{Lost: r.record.Lost[:0]} }

// located adds to an error where it happened.
func (r *Reader) located(err error) error {
	const shown = 100
	if key := r.record.Key; key != nil && r.record.What != Aux {
		return fmt.Errorf("at byte %d, in the key %q of database %d: %w", r.Offset(), key[:min(len(key), shown)], r.db, err)
	}
	return fmt.Errorf("at byte %d: %w", r.Offset(), err)
}

// step reads what begins with a code. That may complete the record.
func (r *Reader) step(code byte) {
	s, rec := &r.s, &r.record
	switch code {
	case codeExpires:
		rec.Expires = max(int64(binary.LittleEndian.Uint64(s.fixed(8))), 1)
	case codeExpiresOld:
		rec.Expires = max(int64(int32(binary.LittleEndian.Uint32(s.fixed(4))))*1000, 1)
	case codeIdle:
		s.length()
	case codeFrequency:
		s.byte()
	case codeSlotInfo:
		s.skipLengths(3)
	case codeDatabase:
		r.db = int(min(s.length(), math.MaxInt32))
	case codeSizes:
		rec.What, rec.Keys = Sizes, int(min(s.length(), math.MaxInt/math.MaxInt16))
		s.length()
	case codeAux:
		r.key = r.text(r.key)
		r.value = r.text(r.value)
		rec.What, rec.Key, rec.Value = Aux, r.key, r.value
	case codeFunction:
		r.value = r.text(r.value)
		rec.What, rec.Value = Library, r.value
	case codeOldFunction:
		s.skipPair() // name and engine
		if described := s.length(); described != 0 {
			s.skipString()
		}
		s.skipString()
		rec.What, rec.Why = Foreign, "a library of functions of a candidate for Redis 7.0"
	case codeModuleAux:
		rec.What, rec.Why = Foreign, "data of the module with the type "+moduleName(s.length())
		s.skipModule()
	case codeEnd:
		r.end()
	default:
		r.other(code)
	}
}

// other reads what begins with a code whose meaning depends on the version.
func (r *Reader) other(code byte) {
	s, rec := &r.s, &r.record
	form := formIn(code, r.version)
	_, ours := kindOf(form)
	switch {
	case ours || isConverted(form) || isForeign(form) || form == formModuleOld:
		if r.key = r.text(r.key); s.err == nil {
			rec.Key = r.key
			r.content(code)
		}
	case r.keyAttribute(code):
	case code == codeTemplate && isAfter88(r.version):
		r.readTemplate()
	case code == codeSlotImport && isValkey(r.version):
		s.skipString()
		s.repeat(func() { s.skipLengths(2) })
		rec.What, rec.Why = Foreign, "an unfinished move of slots to this server, whose keys another server has too"
	case !IsTested(r.version):
		s.fail(fmt.Errorf("%w: it has version %d, and the unknown type %d", ErrNewer, r.version, code))
	default:
		s.damaged("no value has the type %d in version %d", code, r.version)
	}
}

// keyAttribute reports whether a code begins an attribute of the next key, and if so reads it.
func (r *Reader) keyAttribute(code byte) bool {
	var lost Loss
	switch {
	case code == codeKeyMeta && hasKeyMeta(r.version):
		r.s.skipKeyMeta()
		lost = LostKeyMeta
	case code == codeNoEvict && isAfter88(r.version):
		lost = LostNoEvict
	default:
		return false
	}
	if !slices.Contains(r.record.Lost, lost) {
		r.record.Lost = append(r.record.Lost, lost)
	}
	return true
}

// text reads a string that is needed even with SkipValues.
func (r *Reader) text(buf []byte) []byte {
	buf, size := r.s.string(buf[:0], MaxValue)
	if size > MaxValue {
		r.s.damaged("a name has %d bytes", size)
	}
	return buf
}

// content reads the value of a key.
func (r *Reader) content(code byte) {
	s, rec := &r.s, &r.record
	form, most := formIn(code, r.version), r.MaxValue
	if r.SkipValues {
		most = 0
	}
	kind, ours := kindOf(form)
	switch {
	case isConverted(form):
		r.convert(form)
		kind = rec.Kind
	case !ours:
		rec.What, rec.Why = Foreign, s.foreign(form)
		return
	case kind == String:
		var size uint64
		r.value, size = s.string(r.value[:0], most)
		rec.Size = int64(min(size, math.MaxInt64))
	default:
		start := s.offset()
		s.keep(append(r.value[:0], code), most-footer)
		filled := r.collection(form)
		r.value, rec.Size = s.release(), 1+s.offset()-start+footer
		if !filled && s.err == nil {
			r.reset()
			return
		}
	}
	rec.What, rec.Kind = Value, kind
	switch {
	case rec.Size > int64(r.MaxValue):
		rec.What, rec.Why = Foreign, fmt.Sprintf("a value of more than %d bytes", r.MaxValue)
	case r.SkipValues:
	case kind == String || isConverted(form):
		rec.Value = r.value
	default:
		r.value = Seal(r.value, restorableVersion(r.version))
		rec.Value = r.value
	}
}

// end checks the checksum. A server with "rdbchecksum no" writes 0.
func (r *Reader) end() {
	s := &r.s
	s.settle()
	if want := s.sum; r.version >= versionSummed {
		if got := binary.LittleEndian.Uint64(s.fixed(8)); got != 0 && got != want {
			s.fail(ErrChecksum)
		}
		s.settle()
	}
	r.err = io.EOF
}

// Inspect says of a payload from any server what a Reader says of a key: What, Kind, Size, Why and
// Lost. The Value is a payload that RESTORE takes, also of a String; it is the argument if that will
// do. The error is ErrPayload or ErrFormat.
func Inspect(payload []byte) (*Record, error) {
	version, err := PayloadVersion(payload)
	if err != nil {
		return nil, err
	}
	const window = 512
	body := payload[:len(payload)-footer]
	r := &Reader{MaxValue: MaxValue, version: version}
	r.s.in = bufio.NewReaderSize(bytes.NewReader(body), window)
	code := r.s.byte()
	for r.keyAttribute(code) {
		code = r.s.byte()
	}
	start, form := r.Offset()-1, formIn(code, version)
	if _, ours := kindOf(form); !ours && !isConverted(form) && !isForeign(form) {
		return nil, ErrFormat
	}
	r.SkipValues = !isConverted(form)
	if r.content(code); r.s.err != nil || r.record.What == 0 || r.Offset() != int64(len(body)) {
		return nil, ErrFormat
	}
	switch {
	case r.record.What != Value || isConverted(form):
	case start > 0:
		r.record.Value = Seal(bytes.Clone(body[start:]), restorableVersion(version))
	default:
		r.record.Value = Reseal(payload)
	}
	return &r.record, nil
}
