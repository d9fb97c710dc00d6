package datadir

import (
	"encoding/json"
	"time"
)

const startsMagic = "RKVstart"

// Starts is the persistent state for detecting cloned and rolled-back data directories. Its maps
// and slices are immutable.
type Starts struct {
	Cluster string // UUID of the cluster that the state applies to
	// Starts counts how many times a process has started on this data directory.
	Starts uint64
	// Words holds a random nonce for each of the most recent starts.
	Words []uint64
	// Owes is the log index that this node must catch up to before it may vote again, or 0 if it
	// may vote now.
	Owes uint64 `json:",omitempty"`
	// Others holds the last accepted start of each other member, by node ID.
	Others map[string]Start
}

// Start identifies the process that is accepted as a given member, and records the progress that it
// last reported. Term and Commit never decrease unless the member's data directory is rolled back.
type Start struct {
	Dir          string // see Identity.DirName
	Word         uint64 // the process's random nonce
	Addr         string
	Starts       uint64 // start count of the directory, including this start
	Term, Commit uint64
}

// StartsFile persists Starts. It can be written on a full disk. A nil *StartsFile discards writes.
type StartsFile struct{ slots *slotFile }

// OpenStarts opens or creates the starts file and returns its content.
func (d *Dir) OpenStarts() (*StartsFile, Starts, error) {
	slots, text, err := d.openSlots(StartsFileName, startsMagic)
	if err != nil {
		return nil, Starts{}, err
	}
	var s Starts
	if json.Unmarshal(text, &s) != nil { // the file is new
		s = Starts{}
	}
	return &StartsFile{slots}, s, nil
}

// Save writes s. Without sync, the write survives a process crash but not power loss, and does not
// compete with the log for the disk.
func (f *StartsFile) Save(s Starts, sync bool) error {
	if f == nil {
		return nil
	}
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return f.slots.write(text, sync)
}

// SyncOverdue reports whether the last sync is older than maxAge.
func (f *StartsFile) SyncOverdue(maxAge time.Duration) bool {
	return f != nil && f.slots.syncOverdue(maxAge)
}

// Close closes the file.
func (f *StartsFile) Close() {
	if f != nil {
		f.slots.close()
	}
}
