package snapshot

import (
	"encoding/binary"
	"hash/crc32"
	"io"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write writes a state and returns its size in bytes before compression. Without s.Compress, equal
// states give equal bytes.
func Write(w io.Writer, s *Frozen) (int64, error) {
	c := newChunkWriter(w)
	if c.kept = s.Kept; c.kept != nil {
		c.scan = s.Keys.Tier().Scanner()
	}
	if c.blocks = s.System.Version() >= feature.SnapshotBlocks; c.blocks && s.Compress {
		c.compressor = new(compressor)
	}
	c.writeMagic()
	c.header(s)
	c.promotion(s)
	c.shards(s)
	c.timeline(s)
	c.members(s)
	c.departed(s)
	c.tokens(s)
	c.users(s)
	c.settings(s)
	c.configs(s)
	c.pending(s)
	c.scripts(s)
	c.libraries(s)
	c.indexes(s)
	c.replyCache(s)
	c.imports(s)
	c.arriving(s)
	c.wall(s)
	for _, db := range s.Keys.Databases() {
		c.database(s.Keys, db)
		c.created(s.Keys, db)
	}
	c.coldFiles()
	c.begin(secEnd)
	c.end()
	return c.written, c.err
}

// chunkWriter splits sections into chunks. After the first error it does nothing.
type chunkWriter struct {
	w       io.Writer
	buf     []byte // space for the header, then the payload so far
	crc     uint32 // over all chunks so far
	tag     byte
	written int64 // before compression
	err     error

	blocks     bool        // split databases into blocks
	blockBytes int         // payload flushed since the start of the block
	compressor *compressor // nil if compression is off

	kept cold.Checkpoint       // nil unless the snapshot is thin
	scan func(cold.Ref) []byte // set with kept
}

func newChunkWriter(w io.Writer) *chunkWriter {
	return &chunkWriter{w: w, buf: make([]byte, chunkHeaderSize, chunkHeaderSize+chunkPayload+4)}
}

func (c *chunkWriter) writeMagic() {
	format := uint16(Format)
	if c.kept != nil {
		format = thinFormat
	}
	head := binary.LittleEndian.AppendUint16([]byte(magic), format)
	c.crc = crc32.Update(0, castagnoli, head)
	c.emit(head, len(head))
}

// emit writes b, which stands for size bytes of uncompressed output.
func (c *chunkWriter) emit(b []byte, size int) {
	if c.err == nil {
		var n int
		if n, c.err = c.w.Write(b); c.err != nil {
			size = n
		}
		c.written += int64(size)
	}
}

// begin opens a section.
func (c *chunkWriter) begin(tag byte) { c.tag, c.buf = tag, c.buf[:chunkHeaderSize] }

// end closes the section.
func (c *chunkWriter) end() { c.flush(flagLast) }

// flush writes the payload so far as a chunk.
func (c *chunkWriter) flush(flags byte) {
	if c.blockBytes += len(c.buf) - chunkHeaderSize; flags != 0 {
		c.blockBytes = 0
	}
	chunk := c.buf
	if smaller := c.compressor.compress(chunk[chunkHeaderSize:]); smaller != nil {
		chunk, flags = smaller, flags|flagCompressed
	}
	chunk[0], chunk[1] = c.tag, flags
	binary.LittleEndian.PutUint32(chunk[2:], uint32(len(chunk)-chunkHeaderSize))
	c.crc = crc32.Update(c.crc, castagnoli, chunk)
	c.emit(binary.LittleEndian.AppendUint32(chunk, c.crc), len(c.buf)+4)
	c.buf = c.buf[:chunkHeaderSize]
}

// reserve ensures that n more bytes fit in the chunk. n must be small.
func (c *chunkWriter) reserve(n int) {
	if len(c.buf)+n > chunkHeaderSize+chunkPayload {
		c.flush(0)
	}
}

func (c *chunkWriter) uvarint(v uint64) {
	c.reserve(binary.MaxVarintLen64)
	c.buf = binary.AppendUvarint(c.buf, v)
}

func (c *chunkWriter) varint(v int64) {
	c.reserve(binary.MaxVarintLen64)
	c.buf = binary.AppendVarint(c.buf, v)
}

func (c *chunkWriter) byte(b byte) {
	c.reserve(1)
	c.buf = append(c.buf, b)
}

// put writes a length-prefixed byte string.
func put[T ~string | ~[]byte](c *chunkWriter, b T) {
	if len(c.buf)+binary.MaxVarintLen64+len(b) <= chunkHeaderSize+chunkPayload {
		c.buf = append(binary.AppendUvarint(c.buf, uint64(len(b))), b...)
		return
	}
	c.uvarint(uint64(len(b)))
	fill(c, b)
}

// fill writes bytes into as many chunks as necessary.
func fill[T ~string | ~[]byte](c *chunkWriter, b T) {
	for len(b) > 0 {
		c.reserve(1)
		n := min(len(b), chunkHeaderSize+chunkPayload-len(c.buf))
		c.buf = append(c.buf, b[:n]...)
		b = b[n:]
	}
}

func (c *chunkWriter) header(s *Frozen) {
	c.begin(secHeader)
	c.uvarint(s.System.Version())
	put(c, s.System.ClusterID())
	c.uvarint(s.Index)
	c.uvarint(s.Term)
	c.varint(s.Now)
	c.uvarint(s.Keys.Counter())
	c.end()
}

func (c *chunkWriter) members(s *Frozen) {
	c.begin(secMembers)
	members := s.System.Members()
	c.uvarint(uint64(len(members)))
	for _, m := range members {
		var flags byte
		if m.Learner {
			flags = flagLearner
		}
		c.byte(flags)
		put(c, m.ID)
		put(c, m.Raft)
		put(c, m.RESP)
		put(c, m.HTTP)
		put(c, m.Dir)
	}
	c.end()
}

// departed writes the former members, if any.
func (c *chunkWriter) departed(s *Frozen) {
	departed := s.System.Departures()
	if len(departed) == 0 {
		return
	}
	c.begin(secDeparted)
	c.uvarint(uint64(len(departed)))
	for _, d := range departed {
		put(c, d.ID)
		put(c, d.Dir)
	}
	c.end()
}

// tokens writes the join tokens, if any exist or are required.
func (c *chunkWriter) tokens(s *Frozen) {
	open, required := s.System.Tokens()
	if len(open) == 0 && !required {
		return
	}
	var flags byte
	if required {
		flags = flagRequired
	}
	c.begin(secTokens)
	c.byte(flags)
	c.uvarint(uint64(len(open)))
	for _, t := range open {
		put(c, t.Hash)
		c.varint(t.Expires)
	}
	c.end()
}

// users writes the ACL users, unless no user was ever created or changed.
func (c *chunkWriter) users(s *Frozen) {
	users := s.System.Users()
	if users == nil {
		return
	}
	c.begin(secUsers)
	c.uvarint(users.Revision)
	c.uvarint(uint64(users.Len()))
	for _, u := range users.List() {
		put(c, u.Name)
		put(c, u.Rules)
		c.uvarint(u.Born)
	}
	c.end()
}

// settings writes the explicitly set settings, if any.
func (c *chunkWriter) settings(s *Frozen) {
	values := s.System.Overrides()
	if len(values) == 0 {
		return
	}
	c.begin(secSettings)
	c.uvarint(uint64(len(values)))
	for _, v := range values {
		if put(c, v.Name); system.IsText(v.Name) {
			put(c, v.Text)
		} else {
			c.varint(v.N)
		}
	}
	c.end()
}

// wall writes the wall-clock offset, unless it is 0.
func (c *chunkWriter) wall(s *Frozen) {
	if s.Keys.WallOffset() == 0 {
		return
	}
	c.begin(secWall)
	c.varint(s.Keys.WallOffset())
	c.end()
}

func (c *chunkWriter) database(keys *keyspace.Snapshot, db int) {
	c.begin(secDatabase)
	c.uvarint(uint64(db))
	c.uvarint(uint64(keys.Len(db)))
	err := keys.EachLocal(db, c.kept, func(it keyspace.Item) error {
		c.beforeKey()
		c.item(&it)
		return c.err // stop after a write error
	})
	if c.err == nil {
		c.err = err
	}
	c.end()
}

// beforeKey ends the block if it is full.
func (c *chunkWriter) beforeKey() {
	if c.blocks && c.blockBytes+len(c.buf)-chunkHeaderSize >= blockSize {
		c.flush(flagBlockEnd)
	}
}

// item writes a key: type, flags, version, optional deadline, name and value.
func (c *chunkWriter) item(it *keyspace.Item) {
	var flags byte
	at := int64(it.ExpireAt)
	if at != 0 {
		flags = flagExpiry
	}
	if at < 0 {
		flags, at = flagExpiry|flagWall, -at
	}
	if c.kept != nil {
		flags |= coldFlags(it)
	}
	c.byte(it.Type)
	c.byte(flags)
	c.uvarint(it.Version)
	if at != 0 {
		c.uvarint(uint64(at))
	}
	put(c, it.Key)
	switch n := it.Long.Len(); {
	case flags&flagStub != 0:
		c.stub(it.Stub)
	case flags&flagPaged != 0:
		c.pagedCollection(it.Members.(keyspace.ColdParts))
	case it.Members != nil:
		c.collection(it.Members)
	case n > 0:
		c.uvarint(uint64(n))
		it.Long.Each(func(data []byte) { fill(c, data) })
	default:
		put(c, it.Value)
	}
}

// collection writes the parts of a collection, terminated by an empty part.
func (c *chunkWriter) collection(members keyspace.Collection) {
	err := members.Parts(func(part []byte) error {
		put(c, part)
		return c.err
	})
	if c.err == nil {
		c.err = err
	}
	c.uvarint(0)
}

func (c *chunkWriter) created(keys *keyspace.Snapshot, db int) {
	c.begin(secCreated)
	c.uvarint(uint64(db))
	err := keys.EachCreation(db, func(bucket int, version uint64) error {
		c.uvarint(uint64(bucket - keyspace.WholeDatabase))
		c.uvarint(version)
		return c.err
	})
	if c.err == nil {
		c.err = err
	}
	c.end()
}
