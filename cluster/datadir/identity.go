package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/uuid"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// The states of a data directory. Each step is one durable write of identity.json, and
// no step leads back: pristine → founded or pledged → left. There is one exception: a
// pledge to a cluster that can never exist is void, see Renewed.
const (
	// Pristine is a directory with a UUID and nothing else; it has no Raft state.
	Pristine = "pristine"
	// Founded is a node that bootstraps, or has bootstrapped, a cluster under its own UUID.
	Founded = "founded"
	// Pledged is a node that belongs to another node's cluster. It never bootstraps.
	Pledged = "pledged"
	// Left is a node that was removed from its cluster.
	Left = "left"
)

// The formats of identity.json.
const (
	plainFormat     = 1
	versionedFormat = 2
)

// Identity is who the node is. It is kept in identity.json.
type Identity struct {
	Format  int      `json:"format"`
	NodeID  string   `json:"node_id"`
	UUID    string   `json:"uuid"` // of this data directory
	State   string   `json:"state"`
	Cluster string   `json:"cluster,omitempty"` // the UUID of the cluster that the node belongs to
	Seeds   []string `json:"seeds,omitempty"`   // Raft addresses to ask after a restart
	Inviter string   `json:"inviter,omitempty"` // the node that asked for the pledge
	// Incarnation counts the data directories that this node id has had in the cluster.
	// It is 0 for the first.
	Incarnation uint64 `json:"incarnation,omitempty"`
	// Former are UUIDs that this data directory gave up: no cluster was founded under
	// them, and none ever will be.
	Former []string `json:"former,omitempty"`
	// Learner says that the node pledged itself as a member without a vote.
	Learner bool `json:"learner,omitempty"`
	// Stores says that the log and the vote store were created. From then on a missing
	// one is an error.
	Stores bool `json:"stores,omitempty"`
	// Bootstrapped says that the founder's first configuration is in the log.
	Bootstrapped bool `json:"bootstrapped,omitempty"`
	// StoresIn is the directory, below the data directory, that holds log, vote and
	// snapshots. It is empty without a recover or restore: then they lie in the data directory itself.
	StoresIn string `json:"stores_in,omitempty"`
	// LogStore is the kind of the log, from the moment when the log is created. Empty is
	// bbolt, which was once the only kind.
	LogStore logstore.Kind `json:"log_store,omitempty"`
	// ClusterVersion is the version that a binary must know to use this directory. It is 0 below
	// feature.RecordedVersion.
	ClusterVersion uint64 `json:"cluster_version,omitempty"`
	// Sum is a checksum of all other fields.
	Sum string `json:"sum,omitempty"`
}

// ReadIdentity reads and checks an identity.json. Its errors are one line that says what
// to do, except fs.ErrNotExist, which says that there is no such file.
func ReadIdentity(path string) (id Identity, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return id, err
	}
	if err != nil {
		return id, fmt.Errorf("data dir: %w", err)
	}
	if err := json.Unmarshal(text, &id); err == nil && id.Format != plainFormat && id.Format != versionedFormat {
		return id, fmt.Errorf("%s has format %d, which this version does not know; use the version that wrote it, or a newer one", path, id.Format)
	}
	sum, err := jsonSum(text)
	if err != nil || id.UUID == "" || id.State == "" || id.Sum != "" && id.Sum != sum || logstore.CheckKind(id.LogKind()) != nil {
		return id, fmt.Errorf("%s is damaged; restore it from a backup, or start this node anew under another --node-id and --data-dir", path)
	}
	return id, id.CheckVersion(filepath.Dir(path), feature.Newest)
}

// WithVersion returns the identity of a directory that needs at least that cluster version.
func (id Identity) WithVersion(version uint64) Identity {
	if version >= feature.RecordedVersion && version > id.ClusterVersion {
		id.Format, id.ClusterVersion = versionedFormat, version
	}
	return id
}

// CheckVersion returns an error if a binary that knows cluster versions up to knows must not use the
// data directory at path.
func (id Identity) CheckVersion(path string, knows uint64) error {
	if id.ClusterVersion > knows {
		return fmt.Errorf("data dir %s belongs to a cluster at version %d, this program knows up to %d; start this node with the version of raftkv that wrote it, or a newer one", path, id.ClusterVersion, knows)
	}
	return nil
}

// WriteIdentity replaces an identity.json, durably, while no node has its directory open.
func WriteIdentity(path string, id Identity) (err error) {
	if id.Sum, err = sumOf(id); err != nil {
		return err
	}
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(writeJSON(root, filepath.Base(path), id), root.Close())
}

// DirName is the name that the cluster knows this data directory by.
func (id Identity) DirName() string { return system.DirName(id.UUID, id.Incarnation) }

// LogKind is the kind of log that this data directory has.
func (id Identity) LogKind() logstore.Kind {
	if id.LogStore == "" {
		return logstore.Bolt
	}
	return id.LogStore
}

// Voids reports whether this data directory proves that a cluster was never founded and
// never will be. Only this directory could found it, under its own UUID, and it has become
// something else, or has given that UUID up. Once true, it stays true.
func (id Identity) Voids(cluster string) bool {
	if slices.Contains(id.Former, cluster) {
		return true
	}
	return id.UUID == cluster && id.State != Pristine && id.Cluster != cluster
}

// Renewed is the identity of a fresh node in the same data directory, whose pledge was
// void. It has a new UUID, so that what the old one proves stays true.
func (id Identity) Renewed() Identity {
	return Identity{
		Format: plainFormat, NodeID: id.NodeID, UUID: uuid.NewString(), State: Pristine,
		Former: append(slices.Clone(id.Former), id.UUID), LogStore: id.LogStore,
	}
}
