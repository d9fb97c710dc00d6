package fsm

import (
	"io"
	"strconv"

	"github.com/raftkv/raftkv/fsm/commands"
	"github.com/raftkv/raftkv/fsm/rdb"
)

// RDBContent says what an RDB file has.
type RDBContent uint8

// The parts of an RDB file. It has no room for users, settings and the scripts of EVAL.
const (
	RDBKeys RDBContent = 1 << iota
	RDBLibraries
	RDBAll = RDBKeys | RDBLibraries
)

// RDB is a snapshot as a file that Redis can load. It may be used until the snapshot is
// released.
type RDB struct {
	s         *Snapshot
	keys      commands.FileKeys
	libraries [][]byte
}

// RDB returns the snapshot as an RDB file, without what had expired at its position. It looks
// at every key once, and takes no lock.
func (s *Snapshot) RDB(content RDBContent) *RDB {
	r := &RDB{s: s}
	if content&RDBKeys != 0 {
		r.keys = commands.CountFileKeys(s.state.Keys, s.state.Now)
	}
	if content&RDBLibraries != 0 {
		r.libraries = s.state.Libraries
	}
	return r
}

// Keys is how many keys the file has.
func (r *RDB) Keys() int { return r.keys.Len() }

// TimedHashes is how many of its hashes have fields that expire. Redis 7.0 and later load a
// file without any. A file with some needs Redis 7.4, and older servers refuse all of it.
func (r *RDB) TimedHashes() int { return r.keys.TimedHashes }

// WriteTo writes the file: the same bytes each time, and on every replica. It takes no lock,
// and its memory does not grow with the data.
func (r *RDB) WriteTo(w io.Writer) (int64, error) {
	state := &r.s.state
	wall := state.Now + state.Keys.Ahead()
	f := rdb.NewFile(w, rdb.FileVersion(r.TimedHashes() > 0))
	f.Aux("ctime", strconv.FormatInt(wall/1000, 10))
	f.Aux("raftkv-cluster-id", state.System.ClusterID())
	f.Aux("raftkv-index", strconv.FormatUint(state.Index, 10))
	f.Aux("raftkv-term", strconv.FormatUint(state.Term, 10))
	f.Aux("raftkv-time-ms", strconv.FormatInt(wall, 10))
	for _, code := range r.libraries {
		f.Library(code)
	}
	r.keys.Write(f)
	return f.Close()
}
