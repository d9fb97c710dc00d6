package snapshot

import (
	"bytes"
	"fmt"
	"io"
	"math/big"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/parallel"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// Read reads a complete snapshot, decoding its keys on all cores. Only the calling goroutine uses r.
// The error is a single line, and wraps ErrVersion, ErrCorrupt or the error from r.
func Read(r io.Reader, types *keyspace.Types) (*Loaded, error) { return ReadInto(r, types, Target{}) }

// ReadInto is like Read, but stays within the memory of t. The error may also wrap ErrNoMemory.
func ReadInto(r io.Reader, types *keyspace.Types, t Target) (*Loaded, error) {
	return (&loader{types: types, target: t}).read(r)
}

// Validate runs the same checks as Read on the output of Write, but discards the keys, Pending,
// Receiver and ReplyCache. Its memory use depends on the longest key and member, not on the data size.
func Validate(r io.Reader, types *keyspace.Types) (*Loaded, error) {
	return (&loader{types: types, discard: true}).read(r)
}

// ValidateSerially is like Validate, but uses only the calling goroutine and buffers a single chunk. It accepts a thin
// snapshot, without reading its cold files.
func ValidateSerially(r io.Reader, types *keyspace.Types) (*Loaded, error) {
	return (&loader{types: types, discard: true, serial: true, thinState: thinState{acceptThin: true}}).read(r)
}

func (l *loader) read(r io.Reader) (*Loaded, error) {
	frames, err := readFrames(r)
	if err != nil {
		return nil, err
	}
	if frames.thin && !l.acceptThin {
		return nil, errThin
	}
	frames.reserve = l.reserve
	l.chunkReader = &chunkReader{frames: frames, flags: flagLast}
	if l.next() != secHeader {
		l.corrupt("missing header")
	}
	l.header()
	tag := l.next()
	if l.err == nil && tag == secPromotion {
		l.readPromotion()
		tag = l.next()
	}
	if l.err == nil && tag == secShards {
		l.readShards()
		tag = l.next()
	}
	for l.section(tag) && l.err == nil {
		tag = l.next()
	}
	if l.err == nil && (!l.atEnd() || l.flags&flagLast == 0) {
		l.corrupt("end marker is not empty")
	}
	if l.err == nil {
		l.err = frames.expectEOF()
	}
	if l.err == nil {
		l.finish()
	}
	if l.err == nil && l.restoreFiles != nil {
		l.err = l.restoreFiles(l.manifest)
	}
	if l.err != nil {
		return nil, l.err
	}
	loaded := l.Loaded // copy, so that the state does not pin the loader's buffers
	return &loaded, nil
}

// loader builds a state from sections.
type loader struct {
	*chunkReader
	Loaded
	types    *keyspace.Types
	target   Target
	spilled  bool  // spill has run, so all further values are loaded cold
	deferred int64 // what deferSpilling has added to the budget
	discard  bool  // see Validate
	serial   bool  // see ValidateSerially
	thinState
	keys keyDecoder // its Run collects the keys of the current database
	jobs parallel.Queue
	idle []*blockJob

	sections      [secConfigs + 1]bool // tags already read
	clusterID     string
	version       uint64
	counter       uint64
	members       []system.Member
	departed      []system.Departure
	shards        *shard.State
	promotion     *system.Promotion
	timeline      system.Timeline
	configs       *system.Configs
	users         *system.Users
	settings      []system.Value
	tokens        []system.Token  // nil before its section
	imports       []system.Import // nil before its section
	tokenRequired bool            // joining requires a token
	seenDBs       [2]big.Int      // bitmaps of the secDatabase and secCreated sections already read
	text          []byte          // buffer for data that spans chunks
}

// section reads one section and reports whether another follows.
func (l *loader) section(tag byte) bool {
	if l.err != nil || tag == secEnd {
		return false
	}
	// Per-database sections repeat, and readWall has its own check.
	if tag > secHeader && int(tag) < len(l.sections) && tag != secDatabase && tag != secCreated && tag != secWall {
		if l.sections[tag] {
			l.corrupt(fmt.Sprintf("duplicate section %d", tag))
			return false
		}
		l.sections[tag] = true
	}
	switch {
	case tag == secMembers:
		l.readMembers()
	case tag == secTimeline:
		l.readTimeline()
	case tag == secConfigs:
		l.readConfigs()
	case tag == secDeparted:
		l.readDeparted()
	case tag == secUsers:
		l.readUsers()
	case tag == secSettings:
		l.readSettings()
	case tag == secPending:
		l.readPending()
	case tag == secScripts:
		l.readScripts()
	case tag == secLibraries:
		l.readLibraries()
	case tag == secAPIs:
		l.readAPIs()
	case tag == secIndexes:
		l.readIndexes()
	case tag == secDedup:
		l.readDedup()
	case tag == secImports:
		l.readImports()
	case tag == secArriving:
		l.readArriving()
	case tag == secShards:
		l.corrupt("the sharding state does not follow the header")
	case tag == secPromotion:
		l.corrupt("the promotion does not follow the header")
	case tag == secTokens:
		l.readTokens()
	case tag == secWall:
		l.readWall()
	case tag == secDatabase:
		l.database()
	case tag == secColdFiles && l.frames.thin:
		l.manifest = bytes.Clone(l.bytes(&l.text))
	case tag == secCreated:
		l.created()
	case l.flags&flagOptional != 0:
		l.skipSection()
	default:
		l.fail(fmt.Errorf("%w: unknown section %d", ErrVersion, tag))
	}
	return l.err == nil
}

func (l *loader) header() {
	l.version = l.uvarint()
	l.clusterID = string(l.bytes(&l.text))
	l.Index, l.Term = l.uvarint(), l.uvarint()
	l.Now = l.varint()
	l.counter = l.uvarint()
	if l.err != nil {
		return
	}
	// The hash key derives from the cluster ID, so the Space can be created now.
	state, err := system.NewState(l.clusterID, l.version, nil, nil)
	if err != nil {
		l.fail(fmt.Errorf("%w: %w", ErrVersion, err))
		return
	}
	l.createSpace(state)
}

func (l *loader) createSpace(state *system.State) {
	l.Space = keyspace.New(l.types, state.HashKey())
	l.Space.SetCounter(l.counter)
	l.Space.EnableTiering(l.target.Tiering)
	l.deferSpilling()
	if l.coldDir != "" {
		l.restoreFiles = l.Space.Tier().Restore(l.coldDir)
	}
	l.keys = l.newKeyDecoder(l.chunkReader)
}

func (l *loader) readMembers() {
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		l.members = append(l.members, system.Member{
			Learner: l.flag(flagLearner, "member"),
			ID:      l.string(), Raft: l.string(), RESP: l.string(), HTTP: l.string(), Dir: l.string(),
		})
	}
}

func (l *loader) readDeparted() {
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		l.departed = append(l.departed, system.Departure{ID: l.string(), Dir: l.string()})
	}
}

func (l *loader) readUsers() {
	revision := l.uvarint()
	var list []system.User
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		list = append(list, system.User{Name: l.string(), Rules: l.string(), Born: l.uvarint()})
	}
	l.users = system.NewUsers(revision, list)
}

func (l *loader) readSettings() {
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		v := system.Value{Name: l.string()}
		if system.IsText(v.Name) {
			v.Text = l.string()
		} else {
			v.N = l.varint()
		}
		l.settings = append(l.settings, v)
	}
}

func (l *loader) readTokens() {
	l.tokenRequired = l.flag(flagRequired, "list of join tokens")
	l.tokens = []system.Token{}
	for n := l.uvarint(); n > 0 && l.err == nil; n-- {
		l.tokens = append(l.tokens, system.Token{Hash: l.string(), Expires: l.varint()})
	}
}

// readWall reads the wall-clock offset, which must precede the keys.
func (l *loader) readWall() {
	offset := l.varint()
	if l.Space.WallOffset() != 0 || l.seenDBs[0].Sign() != 0 {
		l.corrupt("duplicate or misplaced wall-clock section")
		return
	}
	l.Space.LoadWallOffset(offset)
}

// flag reads a flags byte in which only one bit is defined, and reports whether that bit is set.
func (l *loader) flag(known byte, what string) bool { return l.knownFlags(known, what) != 0 }

func (l *loader) string() string { return string(l.bytes(&l.text)) }

// readDBNumber reads a database number, which may appear only once per kind of section.
func (l *loader) readDBNumber(kind int) int {
	db, seen, limit := l.uvarint(), &l.seenDBs[kind], uint64(keyspace.MaxDatabases)
	if l.version != 0 && l.version < feature.MoreDatabases {
		limit = keyspace.BaseDatabases
	}
	if l.err == nil && (db >= limit || seen.Bit(int(db)) != 0) {
		l.corrupt(fmt.Sprintf("duplicate or invalid database %d", db))
	}
	if l.err != nil {
		return 0
	}
	seen.SetBit(seen, int(db), 1)
	return int(db)
}

func (l *loader) created() {
	db := l.readDBNumber(1)
	for l.err == nil && !l.atEnd() {
		bucket, version := l.uvarint(), l.uvarint()
		switch {
		case l.err != nil:
		case bucket > 1<<20 || version == 0 || version > l.counter:
			l.corrupt("invalid creation version")
		default:
			if err := l.Space.LoadCreation(db, int(bucket)+keyspace.WholeDatabase, version); err != nil {
				l.corrupt(err.Error())
			}
		}
	}
}

func (l *loader) finish() {
	state, err := system.NewState(l.clusterID, l.version, l.members, l.departed)
	if err == nil {
		state, err = state.WithUsers(l.users)
	}
	if err == nil {
		state, err = state.WithSettings(l.settings)
	}
	if err == nil && l.imports != nil {
		state, err = state.WithImports(l.imports)
	}
	if err == nil && l.tokens != nil {
		state, err = state.WithTokens(l.tokens, l.tokenRequired)
	}
	if err != nil {
		l.corrupt(err.Error())
		return
	}
	l.System = state.WithPromotion(l.promotion).WithShards(l.shards).WithTimeline(l.timeline).WithConfigs(l.configs)
}
