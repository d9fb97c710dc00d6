// Package snapshot serializes the replicated state as a header, tagged sections and an end marker,
// split into checksummed chunks. Reading and writing are streamed. The package knows nothing of
// files, Raft or how the state changes.
//
//	snapshot: magic, format, chunk...
//	chunk:    tag, flags, payload length, payload, CRC32C
//
// From feature.SnapshotBlocks, the chunks of a database section form blocks of whole keys, which
// are decoded in parallel, and a chunk's payload may be compressed. See DESIGN.md.
package snapshot

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/shard/move"
	"github.com/raftkv/raftkv/fsm/system"
)

// Format is the format number that this binary writes and reads. It changes only if older binaries
// could no longer locate the sections; other additions get a new section.
const Format = 1

// thinFormat replaces Format in a snapshot that refers to cold files; see thin.go.
const thinFormat = Format | 1<<15

// magic starts every snapshot, followed by the format number.
const magic = "RaftKVsn"

// Section tags, which are never reused. The header comes first and the end marker last; sections
// with nothing to store may be omitted. None has flagOptional, because a binary that skipped one
// would diverge from the other replicas.
const (
	secEnd       = 0  // empty
	secHeader    = 1  // cluster version, cluster id, index, term, now, last key version
	secMembers   = 2  // count, then for each member: flags, id, raft, resp and http address, data directory
	secDatabase  = 3  // database, count of keys, then each key (see item in write.go)
	secCreated   = 4  // database, then (bucket+1, version) pairs; 0 stands for the whole database
	secDeparted  = 5  // count, then for each former member: id, data directory; at most 65,536 ids including members
	secTokens    = 6  // flags, count, then for each join token: hash, expiry time
	secUsers     = 7  // revision, count, then for each user: name, rules, the revision that created it
	secSettings  = 8  // count, then for each setting that was ever set: name, number or text
	secWall      = 9  // wall-clock offset; precedes all databases
	secPending   = 10 // incomplete chunked proposals (see sections.go)
	secScripts   = 11 // script cache (see sections.go)
	secLibraries = 12 // function libraries (see sections.go)
	secDedup     = 13 // sessions, idempotency keys and the last fencing token (see sections.go)
	secImports   = 14 // open imports (see sections.go)
	secAPIs      = 15 // the script API of each function library; follows secLibraries, and is omitted if all are 0
	secShards    = 16 // the sharding state, as JSON; precedes all but secPromotion, because it determines the hash key
	secArriving  = 17 // the chunks of a key that a slot move has delivered in part
	secPromotion = 18 // the promotion that created the cluster, as JSON; directly follows the header, because it determines the hash key
	secIndexes   = 19 // the definitions of search indexes (see sections.go)
	secTimeline  = 20 // the branch points of the history, as JSON
	secColdFiles = 21 // the manifest of the cold files; only in a thin snapshot, before the end marker
	secConfigs   = 22 // the members' recorded configurations, as JSON
)

// Chunk flags.
const (
	flagLast       = 1 // the last chunk of its section
	flagOptional   = 2 // a reader that does not know the section may skip it
	flagBlockEnd   = 4 // the last chunk of a block: the next chunk starts with a key
	flagCompressed = 8 // the payload is an S2 block of at most chunkPayload bytes
	knownFlags     = flagLast | flagOptional | flagBlockEnd | flagCompressed
)

// chunkHeaderSize is the size of a chunk header: tag, flags and a 4-byte payload length. The payload is
// followed by a CRC32C of everything since the magic, so a lost, duplicated or reordered chunk is
// detected like a flipped bit.
const chunkHeaderSize = 6

// Writers put up to chunkPayload bytes in a chunk. Readers accept up to maxPayload.
const (
	chunkPayload = 64 << 10
	maxPayload   = 1 << 20
)

// blockSize is the uncompressed size at which a writer ends a block, after the current key. It
// affects digests, so changing it needs a new cluster version.
const blockSize = 240 << 10

// Key, member and join-token flags.
const (
	flagExpiry   = 1
	flagWall     = 2 // with flagExpiry: the deadline is in wall-clock time
	flagStub     = 4 // the value is in a cold file; only in a thin snapshot
	flagPaged    = 8 // parts of the value may be in cold files; only in a thin snapshot
	flagLearner  = 1
	flagRequired = 1 // joining requires a token
)

var (
	// ErrVersion means that a newer binary wrote the snapshot.
	ErrVersion = errors.New("snapshot was written by a newer version")
	// ErrCorrupt means that the data is not a valid snapshot.
	ErrCorrupt = errors.New("snapshot is damaged")
)

// Meta is the content of the header.
type Meta struct {
	Index uint64 // of the last applied entry
	Term  uint64 // of that entry
	Now   int64  // log time, in Unix milliseconds
}

// Frozen is a point-in-time state, ready to be written.
type Frozen struct {
	Meta
	System     *system.State
	Keys       *keyspace.Snapshot
	Arriving   [][]byte // see move.Receiver.Unfinished
	Pending    []chunk.Part
	Scripts    Scripts
	Libraries  [][]byte           // source of each function library
	APIs       []byte             // script API of each library
	ReplyCache *replycache.Frozen // may be nil

	// Compress asks Write to compress, if the cluster version allows it. The output then depends on
	// the compression library, so it must not be hashed for comparison with other replicas.
	Compress bool
	// Kept, if set, makes Write leave cold values in their files. The output can be read only on this node.
	Kept cold.Checkpoint
}

// Loaded is a state read from a snapshot.
type Loaded struct {
	Meta
	System     *system.State
	Space      *keyspace.Space
	Receiver   *move.Receiver // nil unless a key has arrived in part
	Pending    []chunk.Part
	Scripts    Scripts
	Libraries  [][]byte          // source of each function library
	APIs       []byte            // script API of each library; nil if all are 0
	ReplyCache *replycache.Store // nil if empty
}
