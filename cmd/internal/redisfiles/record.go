package redisfiles

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

// record is what a node stores beside Redis's files to recognize them later.
type record struct {
	DataDir string `json:"data_dir"` // see Layout.nameOf
	// Own holds the fingerprints of the files whose data the node has.
	Own []string `json:"own,omitempty"`
	// Current is set while the files hold every write that the node has acknowledged.
	Current bool `json:"current"`
	HasAOF  bool `json:"has_aof,omitempty"` // the node has run with appendonly yes
	// Server is the server that the data came from, such as "redis 7.2.4", if that is known. WithSearch may follow.
	Server  string   `json:"server,omitempty"`
	Pending *pending `json:"pending,omitempty"`
	// Watched holds the sizes of the AOF files that were last set aside, by relative path.
	Watched map[string]int64 `json:"watched,omitempty"`
}

// WithSearch follows the name of a server whose data had search indexes or spelling dictionaries.
const WithSearch = " with search"

// pending is a decision to set another server's files aside. It counts only once the data directory
// belongs to Cluster, which makes the node's identity file the commit point of loading Redis's files.
type pending struct {
	Cluster string   `json:"cluster"`
	Files   []string `json:"files"` // fingerprints
	Into    string   `json:"into"`  // the name of a subdirectory
	// DumpLoaded is set if the node's data came from the RDB file, which then also stays in place.
	DumpLoaded bool   `json:"dump_loaded,omitempty"`
	Server     string `json:"server,omitempty"`
}

func (l Layout) recordPath() string {
	return filepath.Join(l.Dir, "raftkv-"+filepath.Base(l.Dump())+".json")
}

// readRecord returns the zero record if there is none.
func (l Layout) readRecord() (r record, err error) {
	data, err := os.ReadFile(l.recordPath())
	if isMissing(err) {
		return r, nil
	} else if err != nil {
		return r, err
	}
	if json.Unmarshal(data, &r) != nil || r.DataDir == "" || r.Pending != nil && !filepath.IsLocal(r.Pending.Into) {
		return record{}, fmt.Errorf("%s is damaged: remove it, and start with --redis-files yes to be asked which data to keep", l.recordPath())
	}
	return r, nil
}
