package move

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Receiver stores the payloads of one move as hidden keys. Its input is untrusted, and it must not be used
// after an error. Only the keyspace's writer may use it.
type Receiver struct {
	keys       *keyspace.Space
	offset     int64
	unfinished [][]byte // the bytes of the current record in earlier payloads; never modified
	frames     frameReader

	// The current record, if open is set.
	open    bool
	db      int
	item    keyspace.Item // owns Key and Value
	long    *keyspace.LongString
	length  int // of the string so far
	members keyspace.Loader
	edits   [][]byte
}

// NewReceiver returns a Receiver that adds offset to all log times.
func NewReceiver(keys *keyspace.Space, offset int64) *Receiver {
	return &Receiver{keys: keys, offset: offset}
}

// Add applies the next payload without retaining it. The last payload must end with a complete record.
func (r *Receiver) Add(payload []byte, last bool) error {
	for len(payload) > 0 {
		rest, complete, err := r.readRecord(payload)
		if complete {
			err = r.store()
		}
		if err != nil {
			return fmt.Errorf("invalid keys in a slot move: %w", err)
		}
		payload = rest
	}
	if last && len(r.unfinished) > 0 {
		return errors.New("the last key of a slot move is incomplete")
	}
	return nil
}

// Unfinished returns the replicated state of r, which may be nil. The result never changes.
func (r *Receiver) Unfinished() [][]byte {
	if r == nil {
		return nil
	}
	return slices.Clip(r.unfinished)
}

// Resume restores the next element of Unfinished without retaining it.
func (r *Receiver) Resume(data []byte) error {
	_, complete, err := r.readRecord(data)
	if complete || len(data) == 0 {
		return errors.New("not part of an unfinished key")
	}
	return err
}

// readRecord consumes data up to the end of the current record.
func (r *Receiver) readRecord(data []byte) (rest []byte, complete bool, err error) {
	for rest = data; len(rest) > 0 && err == nil; {
		var frame []byte
		var ok bool
		switch frame, ok, err = r.frames.next(&rest); {
		case !ok:
		case !r.open:
			err = r.begin(frame)
		case len(frame) == 0:
			return rest, true, nil
		default:
			err = r.addPart(frame)
		}
	}
	r.unfinished = append(r.unfinished, bigcopy.Clone(data))
	return nil, false, err
}

var errHeader = errors.New("malformed key header")

func (r *Receiver) begin(header []byte) (err error) {
	// The source may know of more databases than this group yet does.
	fields := header[min(len(header), 1):]
	db, dbLen := binary.Uvarint(fields)
	if dbLen <= 0 || db >= keyspace.MaxDatabases {
		return errHeader
	}
	deadline, n := binary.Varint(fields[dbLen:])
	if n <= 0 {
		return errHeader
	}
	r.open, r.db = true, int(db)
	r.item.Type, r.item.ExpireAt = header[0], keyspace.Deadline(deadline)
	r.item.Key, r.item.Value = bigcopy.Append(r.item.Key[:0], fields[dbLen+n:]), r.item.Value[:0]
	if t := keyspace.Type(header[0]); t != keyspace.String && t < kindPatch {
		r.members, err = r.keys.NewArrivalLoader(t, r.offset)
	}
	return err
}

func (r *Receiver) addPart(part []byte) error {
	if r.members != nil {
		return r.members.Add(part)
	}
	switch r.length += len(part); {
	case r.item.Type == kindDeleted:
		return errors.New("a deleted key has a value")
	case r.item.Type >= kindPatch:
		r.edits = append(r.edits, bigcopy.Clone(part))
		return nil
	case r.length > keyspace.MaxString:
		return errors.New("a string is too long")
	case r.length <= keyspace.InlineMax:
		r.item.Value = append(r.item.Value, part...)
		return nil
	case r.long == nil:
		r.long = keyspace.NewLongString(r.length)
		r.long.Append(r.item.Value)
	}
	r.long.Append(part)
	return nil
}

// store ends the current record.
func (r *Receiver) store() (err error) {
	it, long, members := r.item, r.long, r.members
	r.unfinished, r.open, r.long, r.length, r.members = nil, false, nil, 0, nil
	switch {
	case it.Type == kindDeleted:
		return r.keys.DeleteArriving(r.db, it.Key)
	case it.Type >= kindPatch:
		return r.patch()
	case long != nil:
		it.Value, it.Long = nil, long.Text()
	case members != nil:
		if it.Members, err = members.Done(); err != nil {
			return err
		}
	}
	return r.keys.PutArriving(r.db, it, r.offset)
}

func (r *Receiver) patch() error {
	parts, last := r.edits, len(r.edits)-1
	if r.edits = nil; last < 0 {
		return errors.New("a patch is empty")
	}
	size, n := binary.Uvarint(parts[last])
	if n != len(parts[last]) {
		return errors.New("a patch has no size")
	}
	p := keyspace.Patch{Key: r.item.Key, Type: keyspace.Type(r.item.Type - kindPatch), ExpireAt: r.item.ExpireAt, Edits: parts[:last], Size: int(size)}
	return r.keys.PatchArriving(r.db, &p, r.offset)
}

// frameReader reassembles frames. It allocates memory only as data arrives.
type frameReader struct {
	length  int64
	bits    int  // of length, so far
	inBody  bool // length is complete
	chunks  [][]byte
	chunked int64 // bytes in chunks
}

// maxLengthBits limits a frame to 32 GiB, which is more than any command can store in one part.
const maxLengthBits = 35

// next consumes the start of *data, and returns a frame if that completes one.
func (f *frameReader) next(data *[]byte) (frame []byte, ok bool, err error) {
	b := *data
	for ; !f.inBody && len(b) > 0; b = b[1:] {
		if f.bits == maxLengthBits {
			return nil, false, errors.New("a frame is too long")
		}
		f.length |= int64(b[0]&0x7f) << f.bits
		f.bits, f.inBody = f.bits+7, b[0] < 0x80
	}
	n := min(f.length-f.chunked, int64(len(b)))
	frame, *data = b[:n], b[n:]
	if !f.inBody || f.chunked+n < f.length {
		f.chunks, f.chunked = append(f.chunks, bigcopy.Clone(frame)), f.chunked+n
		return nil, false, nil
	}
	if f.chunked > 0 {
		whole := bigcopy.Buffer(int(f.length))
		for _, chunk := range f.chunks {
			whole = bigcopy.Append(whole, chunk)
		}
		frame = bigcopy.Append(whole, frame)
	}
	*f = frameReader{}
	return frame, true, nil
}
