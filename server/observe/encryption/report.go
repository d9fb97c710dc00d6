// Package encryption finds out what still needs each encryption key, and what is still plaintext. It
// asks every member of every group, and each member reads the headers of its own files and of those
// in its backup destination. It decrypts nothing.
//
// The JSON form of these types is exchanged between nodes and served to clients, so fields may be
// added but not renamed.
package encryption

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/keyring"
)

// A Report covers a whole cluster.
type Report struct {
	Keys      []Key `json:"keys"` // sorted by ID
	Plaintext Key   `json:"plaintext"`
	// Nodes names the members that have answered. In a sharded cluster, a name is GROUP/ID.
	Nodes []string `json:"nodes"`
	// Unknown lists what could not be checked. Unless it is empty, no key is Unused.
	Unknown []string `json:"unknown"`
	// Scanning is set if a node is still reading files, so that a later report will know more.
	Scanning bool `json:"scanning"`
}

// A Key describes the use of one key or, without an ID, of plaintext.
type Key struct {
	ID     keyring.ID `json:"id,omitempty"`
	Status Status     `json:"status"`
	// Writers are the nodes that write new files with the key, and Holders those that have loaded it.
	Writers []string `json:"writers,omitempty"`
	Holders []string `json:"holders,omitempty"`
	Uses    []Use    `json:"uses,omitempty"`
}

// Status is the verdict on removing a key.
type Status string

// The statuses. Only Unused permits a removal.
const (
	Active  Status = "active"  // a node writes with it
	Needed  Status = "needed"  // files have it
	Unknown Status = "unknown" // nothing was found, but not everything was checked
	Unused  Status = "unused"
)

// A Use counts the files in one place that have one key.
type Use struct {
	Key   keyring.ID `json:"key,omitempty"`
	Kind  Kind       `json:"kind"`
	Place string     `json:"place"`
	Nodes []string   `json:"nodes,omitempty"` // those that have reported it
	// Files is the highest count of any of the nodes, which may share the place.
	Files  int       `json:"files"`
	Newest time.Time `json:"newest,omitzero"` // set for Backups
}

// Kind says how files go away.
type Kind string

// The kinds of files.
const (
	Data    Kind = "data"    // the node rewrites them with its first key
	Other   Kind = "other"   // the operator deletes them, or SAVE rewrites them
	Backups Kind = "backups" // retention deletes those of the current cluster
)

// Find returns the key with the given ID, also if no node knows it.
func (r *Report) Find(id keyring.ID) Key {
	if i := slices.IndexFunc(r.Keys, func(k Key) bool { return k.ID == id }); i >= 0 {
		return r.Keys[i]
	}
	return r.judge(Key{ID: id})
}

func (r *Report) judge(k Key) Key {
	switch {
	case len(k.Writers) > 0:
		k.Status = Active
	case len(k.Uses) > 0:
		k.Status = Needed
	case len(r.Unknown) > 0:
		k.Status = Unknown
	default:
		k.Status = Unused
	}
	return k
}

// nodeReport is what one member has found.
type nodeReport struct {
	Name     string       `json:"name,omitempty"` // set by the node that asked
	Keys     []keyring.ID `json:"keys,omitempty"` // the primary first
	Uses     []Use        `json:"uses,omitempty"`
	Unknown  []string     `json:"unknown,omitempty"`
	Scanning bool         `json:"scanning,omitempty"`
}

func summarize(nodes []nodeReport, unknown []string) Report {
	r := Report{Keys: []Key{}, Nodes: []string{}, Unknown: append([]string{}, unknown...)}
	keys := map[keyring.ID]*Key{"": {}}
	key := func(id keyring.ID) *Key {
		keys[id] = cmp.Or(keys[id], &Key{ID: id})
		return keys[id]
	}
	for _, n := range nodes {
		r.Nodes, r.Scanning = append(r.Nodes, n.Name), r.Scanning || n.Scanning
		writes := keys[""]
		if len(n.Keys) > 0 {
			writes = key(n.Keys[0])
		}
		writes.Writers = append(writes.Writers, n.Name)
		for _, id := range n.Keys {
			k := key(id)
			k.Holders = append(k.Holders, n.Name)
		}
		for _, u := range n.Uses {
			key(u.Key).add(u, n.Name)
		}
		for _, reason := range n.Unknown {
			r.Unknown = append(r.Unknown, n.Name+": "+reason)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(keys)) {
		if k := r.judge(*keys[id]); id == "" {
			r.Plaintext = k
		} else {
			r.Keys = append(r.Keys, k)
		}
	}
	return r
}

func (k *Key) add(u Use, node string) {
	i := slices.IndexFunc(k.Uses, func(v Use) bool { return v.Kind == u.Kind && v.Place == u.Place })
	if i < 0 {
		i, k.Uses = len(k.Uses), append(k.Uses, Use{Kind: u.Kind, Place: u.Place})
	}
	v := &k.Uses[i]
	if v.Nodes, v.Files = append(v.Nodes, node), max(v.Files, u.Files); u.Newest.After(v.Newest) {
		v.Newest = u.Newest
	}
}
