// Package snapshot is the binary form of the whole replicated state: a header, tagged
// sections and an end mark, cut into chunks with a checksum each. Reading and writing are
// streamed and need no more memory than one chunk and one value. The package knows
// nothing about files, Raft, or how the state changes.
package snapshot

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

// Format is the number of the format that this program writes, and the newest that it
// reads. It only changes if older programs could not even find the sections. Anything
// else that is new gets a section of its own.
const Format = 1

// magic opens every snapshot. The format's number follows.
const magic = "RaftKVsn"

// The sections. A number is never reused for something else. The header comes first and
// the end last. All others are left out if they are empty.
const (
	secEnd       = 0  // empty
	secHeader    = 1  // cluster version, cluster id, index, term, now, last key version
	secMembers   = 2  // count, then for each member: flags, id, raft, resp and http address, data directory
	secDatabase  = 3  // database, count of keys, then each key (see item in write.go)
	secCreated   = 4  // database, then (bucket + 1, version) up to the section's end; bucket + 1 = 0 is the whole database
	secDeparted  = 5  // count, then for each former member: id, data directory; with the members at most 65,536 ids
	secTokens    = 6  // flags, count, then for each join token: hash, expiry time
	secUsers     = 7  // revision, count, then for each user: name, rules, the revision that created it
	secSettings  = 8  // count, then for each setting that was ever set: name, value
	secWall      = 9  // how far the wall clock is ahead of the logged one; comes before all databases
	secPieces    = 10 // count, then each incomplete proposal (see pieces.go)
	secScripts   = 11 // the scripts that the cluster knows (see scripts.go)
	secLibraries = 12 // the libraries of functions (see libraries.go)
	secOnce      = 13 // sessions, idempotency keys and the last fencing number (see once.go)
	secImports   = 14 // count, then each import that has not ended (see imports.go)
)

// The flags of a chunk.
const (
	flagLast     = 1 // the last chunk of its section
	flagOptional = 2 // a reader that does not know the section may skip it
	knownFlags   = flagLast | flagOptional
)

// chunkHead is the size of a chunk's head: the tag, the flags, and the payload's length
// in 4 bytes. After the head come the payload and 4 bytes of CRC32C over everything since
// the magic. So a chunk that is lost, doubled or in the wrong place is noticed like a
// flipped bit.
const chunkHead = 6

// chunkPayload is how many bytes we write in a chunk. A reader accepts up to maxPayload.
const (
	chunkPayload = 64 << 10
	maxPayload   = 1 << 20
)

// The flags of a key, of a member and of the join tokens.
const (
	flagExpiry  = 1
	flagWall    = 2 // with flagExpiry: the deadline is a time of the wall clock
	flagLearner = 1
	flagNeeded  = 1 // of the join tokens: a node needs one to join
)

var (
	// ErrVersion says that a newer program wrote the snapshot.
	ErrVersion = errors.New("snapshot of a newer version")
	// ErrCorrupt says that the bytes are not a snapshot, or a damaged one.
	ErrCorrupt = errors.New("snapshot is damaged")
)

// Meta is the content of the header.
type Meta struct {
	Index uint64 // of the last applied entry
	Term  uint64 // of that entry
	Now   int64  // the logged clock, Unix milliseconds
}

// Frozen is a state at one point in time, ready to be written.
type Frozen struct {
	Meta
	System    *system.State
	Keys      *keyspace.Snapshot
	Pieces    []chunk.Part
	Scripts   Scripts
	Libraries [][]byte      // the code of the libraries of functions
	Once      *dedup.Frozen // may be nil
}

// Loaded is a state that was read.
type Loaded struct {
	Meta
	System    *system.State
	Space     *keyspace.Space
	Pieces    []chunk.Part
	Scripts   Scripts
	Libraries [][]byte      // the code of the libraries of functions
	Once      *dedup.Memory // nil if there is nothing
}
