package offline

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/cluster/coldstore"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
)

// InexactReplay names the Risk that some keys differ from what the old cluster had, although they are not listed as
// lost.
const InexactReplay = "inexact-replay"

var errSkipWithDamage = errors.New("--skip needs the original outcome of each command, which is unknown without the damaged cold values; " +
	"use --until instead; nothing was changed")

// hasColdDamage reports whether the node could not start, because its newest snapshot has damaged cold files.
func (r *Recovery) hasColdDamage() bool {
	return len(r.Report.Snapshots) > 0 && r.Report.Snapshots[0].coldDamage
}

// salvageBase is loadBase for a snapshot whose cold files are damaged.
func (r *Recovery) salvageBase(m *fsm.Machine) error {
	r.plan.progressf("Some cold values are damaged. Finding their keys.")
	dir := filepath.Dir(r.base.File)
	snaps, _, err := logstore.ReadSnapshots(dir, r.Report.withKeys())
	if err != nil {
		return err
	}
	damaged, err := (&coldstore.Snapshots{Snapshots: snaps}).Salvage(filepath.Base(r.base.File), m.Restore)
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	r.salvage = fsm.NewSalvage(m, damaged)
	return nil
}

// dropLostKeys removes the lost keys from the replayed state, and sets r.Lost.
func (r *Recovery) dropLostKeys() {
	if r.salvage == nil {
		return
	}
	var unverified []uint64
	if r.Lost, unverified = r.salvage.Finish(); len(r.Lost) == 0 {
		r.notef("No key is lost: the damaged values were overwritten or deleted later, or have expired.")
	}
	if len(unverified) > 0 {
		r.Risks = append(r.Risks, Risk{InexactReplay, fmt.Sprintf("Keys that are not listed as lost may be wrong too, because some entries cannot be replayed exactly. "+
			"They have scripts that used a lost key, or ran close to a limit on memory or work. Entries: %s; see raftkv log. "+
			"For an exact result without the later writes, add --until %d.", listIndexes(slices.Clone(unverified)), unverified[0]-1)})
	}
}
