package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"uuid"

	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// States of a data directory. Each transition is one durable write of identity.json, and
// transitions are one-way: Uninitialized → Bootstrapper or Joiner → Left. The exceptions are
// a Joiner whose cluster can never exist, which becomes Uninitialized again (see Identity.Reset), and a
// Joiner with a Fallback, which becomes Left in its old cluster.
const (
	// Uninitialized means that the directory has a UUID but no Raft state.
	Uninitialized = "pristine"
	// Bootstrapper means that the node bootstraps, or has bootstrapped, a cluster under its own
	// UUID.
	Bootstrapper = "founded"
	// Joiner means that the node is joining, or has joined, another node's cluster. It never
	// bootstraps.
	Joiner = "pledged"
	// Left means that the node was removed from its cluster, or is retired.
	Left = "left"
)

// Format versions of identity.json. versionedFormat adds Identity.ClusterVersion.
const (
	plainFormat     = 1
	versionedFormat = 2
)

// Identity is the content of identity.json.
type Identity struct {
	Format  int      `json:"format"`
	NodeID  string   `json:"node_id"`
	UUID    string   `json:"uuid"` // identifies this data directory
	State   string   `json:"state"`
	Cluster string   `json:"cluster,omitempty"` // UUID of the node's cluster
	Seeds   []string `json:"seeds,omitempty"`   // Raft addresses to contact after a restart
	Inviter string   `json:"inviter,omitempty"` // the node that invited this node to join
	// Incarnation counts the earlier data directories that this node ID has had in the cluster.
	Incarnation uint64 `json:"incarnation,omitempty"`
	// Former lists UUIDs that this directory has abandoned. No cluster was or ever will be
	// bootstrapped under them.
	Former []string `json:"former,omitempty"`
	// Learner is set if the node asked to join as a non-voter.
	Learner bool `json:"learner,omitempty"`
	// StoresCreated is set once the log and the vote store exist. After that, a missing store is an
	// error.
	StoresCreated bool `json:"stores,omitempty"`
	// Bootstrapped is set once the initial configuration is in the log.
	Bootstrapped bool `json:"bootstrapped,omitempty"`
	// StoresIn is the subdirectory that holds the log, vote and snapshots after a recover or
	// restore. If empty, they are in the data directory itself.
	StoresIn string `json:"stores_in,omitempty"`
	// LogStore is the log's format, recorded when the log is created. Empty means bolt, originally
	// the only format.
	LogStore logstore.Kind `json:"log_store,omitempty"`
	// ClusterVersion is the cluster version that a binary must support to use this directory. It
	// stays 0 until the cluster reaches feature.RecordedVersion.
	ClusterVersion uint64 `json:"cluster_version,omitempty"`
	// Provenance is set if an offline tool has created the cluster in this directory.
	Provenance *Provenance `json:"provenance,omitempty"`
	// Successor is set, in state Left, if the node is retired.
	Successor *Successor `json:"successor,omitempty"`
	// Fallback is set if the node has left its data to follow a promotion. It has no meaning once the node has
	// the new cluster's data.
	Fallback *Fallback `json:"fallback,omitempty"`
	// StoredSecrets holds the cluster secrets as JSON, which is encrypted if the node has a key.
	StoredSecrets []byte `json:"secrets,omitempty"`
	// Sum is a checksum of all other fields.
	Sum string `json:"sum,omitempty"`

	secrets secret.Set // StoredSecrets, decoded
}

// Successor describes the cluster that has replaced a retired node's.
type Successor struct {
	Cluster   string   `json:"cluster"`
	Index     uint64   `json:"index"`               // the last log entry that it has kept
	Addresses []string `json:"addresses,omitempty"` // client addresses of its members
	// Standby is set if the node has followed that cluster, but has received nothing. Its old data can then take
	// part in another promotion.
	Standby bool `json:"standby,omitempty"`
}

// Fallback describes the state to which a node returns if the cluster that it follows sends no data.
type Fallback struct {
	Cluster   string    `json:"cluster"` // the cluster that it has left
	Successor Successor `json:"successor"`
}

// IsStandby reports whether the node is retired, but can take part in another promotion.
func (id Identity) IsStandby() bool { return id.Successor != nil && id.Successor.Standby }

// ReadIdentity reads and validates an identity.json. A missing file yields fs.ErrNotExist; other
// errors are single lines that include a remedy.
func ReadIdentity(path string) (id Identity, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return id, err
	}
	if err != nil {
		return id, fmt.Errorf("data dir: %w", err)
	}
	if err := json.Unmarshal(text, &id); err == nil && id.Format != plainFormat && id.Format != versionedFormat {
		return id, fmt.Errorf("%s has unsupported format %d; use the version that wrote it, or a newer one", path, id.Format)
	}
	sum, err := jsonSum(text)
	if err != nil || id.UUID == "" || id.State == "" || id.Sum != "" && id.Sum != sum || logstore.CheckKind(id.LogKind()) != nil {
		return id, fmt.Errorf("%s is damaged; restore it from a backup, or start a new node with another --node-id and --data-dir", path)
	}
	return id, id.CheckVersion(filepath.Dir(path), feature.Newest)
}

// WithVersion returns id updated to require at least the given cluster version.
func (id Identity) WithVersion(version uint64) Identity {
	if version >= feature.RecordedVersion && version > id.ClusterVersion {
		id.Format, id.ClusterVersion = versionedFormat, version
	}
	return id
}

// CheckVersion returns an error if the directory at path requires a newer cluster version than the
// given supported version.
func (id Identity) CheckVersion(path string, supported uint64) error {
	if id.ClusterVersion > supported {
		return fmt.Errorf("data dir %s belongs to a cluster at version %d, but this binary supports up to %d; start this node with the version of raftkv that wrote it, or a newer one", path, id.ClusterVersion, supported)
	}
	return nil
}

// WriteIdentity atomically replaces the identity.json of a stopped node.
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

// DirName returns the name by which the cluster identifies this data directory.
func (id Identity) DirName() string { return system.DirName(id.UUID, id.Incarnation) }

// Name returns Identity().DirName() without copying the identity.
func (d *Dir) Name() string {
	id := d.id.Load()
	return system.DirName(id.UUID, id.Incarnation)
}

// LogKind returns the format of the directory's log.
func (id Identity) LogKind() logstore.Kind { return cmp.Or(id.LogStore, logstore.Bolt) }

// RulesOut reports whether this identity proves that the given cluster was never bootstrapped and
// never will be. A cluster takes the UUID of the directory that bootstraps it, so the cluster is
// impossible if that directory has joined another cluster or abandoned the UUID. Once RulesOut
// returns true for a cluster, it always will.
func (id Identity) RulesOut(cluster string) bool {
	if slices.Contains(id.Former, cluster) {
		return true
	}
	return id.UUID == cluster && id.State != Uninitialized && id.Cluster != cluster
}

// Reset returns an uninitialized identity for the same directory, for use when a pending join can
// never complete. The old UUID moves to Former, so that RulesOut remains true for it.
func (id Identity) Reset() Identity {
	return Identity{
		Format: plainFormat, NodeID: id.NodeID, UUID: uuid.NewV4().String(), State: Uninitialized,
		Former: append(slices.Clone(id.Former), id.UUID), LogStore: id.LogStore,
	}
}
