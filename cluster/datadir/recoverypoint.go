package datadir

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// RecoveryPoint is the content of a learner's recovery-point.json. Every write that Cluster
// acknowledged before Time is in the log or snapshot, at or below Index.
type RecoveryPoint struct {
	Cluster string    `json:"cluster"`
	Time    time.Time `json:"time"` // by this machine's clock
	Index   uint64    `json:"index"`
	Sum     string    `json:"sum,omitempty"`
}

// ReadRecoveryPoint reads the recovery point in the data directory at path. A missing file yields
// fs.ErrNotExist. The caller must check the result with Holds.
func ReadRecoveryPoint(path string) (RecoveryPoint, error) {
	path = filepath.Join(path, RecoveryPointFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return RecoveryPoint{}, err
	}
	var p RecoveryPoint
	if sum, err := jsonSum(text); err != nil || json.Unmarshal(text, &p) != nil || p.Sum != sum {
		return RecoveryPoint{}, fmt.Errorf("%s is damaged", path)
	}
	return p, nil
}

// Holds reports whether p describes a replica of the given cluster whose log ends at lastIndex. It
// does not after a recovery, or if the log has lost its tail.
func (p RecoveryPoint) Holds(cluster string, lastIndex uint64) bool {
	return p.Cluster != "" && p.Cluster == cluster && p.Index <= lastIndex
}

// SaveRecoveryPoint durably replaces the recovery point.
func (d *Dir) SaveRecoveryPoint(p RecoveryPoint) (err error) {
	if p.Sum, err = sumOf(p); err != nil {
		return err
	}
	return writeJSON(d.root, RecoveryPointFile, p)
}
