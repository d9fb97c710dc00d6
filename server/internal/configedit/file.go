package configedit

import (
	"encoding/json"
	"os"
	"slices"

	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/atomicfile"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
)

// Directory describes the node's data directory at the start.
type Directory struct {
	File string           // the path of the node's record; empty disables it
	Keys *keyring.Keyring // nil for plaintext
	// Initialized is set if the directory belongs to a cluster, and Joiner if the node did not bootstrap that cluster.
	Initialized, Joiner bool
	// Reopened is set if the process has run a server before, and has not read its configuration again.
	Reopened bool
	// Starts holds a nonce for each of the directory's latest starts before this one, oldest first. Every binary adds one.
	Starts []uint64
}

// localRecord is the node's own record of its configuration. It is stored as JSON, so field names are part of the
// format. Its digests derive from passwords, so it is encrypted like the users.
type localRecord struct {
	Items       items  // as of the last start, ACL LOAD or ACL SAVE
	HasACLFile  bool   `json:",omitempty"`
	RequirePass string `json:",omitempty"` // its digest, even if it is ignored
	// Fingerprint identifies the defined users as the cluster last saw them on this node, and Since is the revision of
	// the cluster's users at which it first did.
	Fingerprint string `json:",omitempty"`
	Since       uint64 `json:",omitempty"`
	// After is the last of Directory.Starts when the record was made.
	After uint64 `json:",omitempty"`
	// Pending holds the edits that are not committed yet.
	Pending map[string]edit `json:",omitempty"`
	// Unknown is set until the node has made up for a start at which it had data but no record.
	Unknown bool `json:",omitempty"`
	// Member is set once the node has caught up with a cluster.
	Member bool `json:",omitempty"`
	// Joining is set until a new node has compared its eviction policy with that of the other members.
	Joining bool `json:",omitempty"`
	// InForce is the last result of Tracker.Describe, for raftkv config.
	InForce []diagnosis.Setting `json:",omitempty"`
}

// edit is a pending change of an item.
type edit struct {
	// Was is the digest before the edit. A return to it cancels an edit that is not confirmed.
	Was string `json:",omitempty"`
	// Confirmed is set once the cluster's record has shown that the edit is real, and the home group has answered. From
	// then on, the edit may have been committed.
	Confirmed bool `json:",omitempty"`
	// FileDropped is set if the item was removed together with the whole ACL file.
	FileDropped bool `json:",omitempty"`
	// RequirePass is set if the item is the password, and requirepass was edited.
	RequirePass bool `json:",omitempty"`
}

// read returns the stored record, or nil and the reason.
func (d Directory) read() (*localRecord, error) {
	text, err := os.ReadFile(d.File)
	if err == nil {
		text, err = d.Keys.Open(text)
	}
	r := new(localRecord)
	if err == nil {
		err = json.Unmarshal(text, r)
	}
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (d Directory) write(text []byte) error {
	text, err := d.Keys.Seal(text)
	if err != nil {
		return err
	}
	return atomicfile.Write(d.File, text)
}

// isStale reports whether the directory has had a start besides the one that made r. That was a binary that keeps no
// record, so the node may have run with another configuration since.
func (d Directory) isStale(r *localRecord) bool {
	return len(d.Starts[slices.Index(d.Starts, r.After)+1:]) > 1
}

// atStart returns the record of a node that starts with c. last is its record until now, or nil.
func (d Directory) atStart(last *localRecord, c *Configuration) localRecord {
	r := localRecord{Items: c.items(), HasACLFile: c.HasACLFile, RequirePass: userDigest(passwordItem, c.Undefined), Pending: make(map[string]edit)}
	if len(d.Starts) > 0 {
		r.After = d.Starts[len(d.Starts)-1]
	}
	switch {
	case !d.Initialized, last != nil && d.Joiner && !last.Member && !last.Unknown: // a new node edits nothing
		r.Joining = d.File != ""
		return r
	case last == nil, d.isStale(last):
		r.Unknown = true
		return r
	case d.Reopened:
		r.Items = last.Items
	}
	r.Unknown, r.Member, r.InForce = last.Unknown, last.Member, last.InForce
	r.Fingerprint, r.Since, r.Joining = last.Fingerprint, last.Since, last.Joining
	for item, e := range last.Pending {
		r.Pending[item] = e
	}
	for _, item := range changed(last.Items, r.Items) {
		e, wasPending := last.Pending[item]
		if !wasPending {
			e.Was = last.Items[item]
		}
		e.FileDropped = last.HasACLFile && !c.HasACLFile
		e.RequirePass = e.RequirePass || item == passwordItem && last.RequirePass != r.RequirePass
		if r.Pending[item] = e; !e.Confirmed && e.Was == r.Items[item] {
			delete(r.Pending, item)
		}
	}
	return r
}
