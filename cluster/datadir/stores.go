package datadir

import (
	"cmp"
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// Stores returns the directory that holds the log, vote and snapshots.
func (d *Dir) Stores() string { return filepath.Join(d.path, d.Identity().StoresIn) }

// Store returns the path of name within Stores.
func (d *Dir) Store(name string) string { return filepath.Join(d.Stores(), name) }

// OpenStores opens the log and the vote store. On first use it creates them, with a log of the
// given kind, or of the default kind if that is empty. After that a missing or empty store is an
// error, because a node that forgot its vote could vote twice.
func (d *Dir) OpenStores(kind logstore.Kind, opts ...logstore.Option) (logstore.Store, *logstore.VoteStore, error) {
	id := d.Identity()
	openLog, openVote := id.LogKind().Open, logstore.OpenVote
	if !id.StoresCreated {
		id.LogStore = cmp.Or(kind, id.LogStore, logstore.DefaultKind)
		openLog, openVote = id.LogKind().Create, logstore.CreateVote
	}
	logs, err := openLog(d.Stores(), id.Cluster, opts...)
	if err != nil {
		return nil, nil, err
	}
	votes, err := openVote(d.Store(VoteFile), id.Cluster)
	if err == nil && !id.StoresCreated {
		id.StoresCreated = true
		if err = d.Save(id); err != nil {
			votes.Close()
		}
	}
	if err != nil {
		logs.Close()
		return nil, nil, err
	}
	return logs, votes, nil
}
