package datadir

import (
	"path/filepath"

	"github.com/raftkv/raftkv/cluster/logstore"
)

// Stores returns the path of the directory that holds log, vote and snapshots.
func (d *Dir) Stores() string { return filepath.Join(d.path, d.Identity().StoresIn) }

// Store returns the path of a name in Stores.
func (d *Dir) Store(name string) string { return filepath.Join(d.Stores(), name) }

// OpenStores opens the log and the vote store. They are created once in a data directory's
// life; fresh is the kind of log that is made then, and empty stands for the usual one. From
// then on a missing or empty store is an error: a node that forgot its vote could vote twice.
func (d *Dir) OpenStores(fresh logstore.Kind, opts ...logstore.Option) (logstore.Store, *logstore.Vote, error) {
	id := d.Identity()
	openLog, openVote := id.LogKind().Open, logstore.OpenVote
	if !id.Stores {
		switch {
		case fresh != "":
			id.LogStore = fresh
		case id.LogStore == "":
			id.LogStore = logstore.DefaultKind
		}
		openLog, openVote = id.LogKind().Create, logstore.CreateVote
	}
	logs, err := openLog(d.Stores(), id.Cluster, opts...)
	if err != nil {
		return nil, nil, err
	}
	votes, err := openVote(d.Store(VoteFile), id.Cluster)
	if err == nil && !id.Stores {
		id.Stores = true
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
