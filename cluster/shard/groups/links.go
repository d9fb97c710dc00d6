package groups

import "fmt"

// checkLinks refuses a second group while a value is linked to a key of another slot, because a move would break the
// link. Commands are already confined to one slot, so they cannot add such a link meanwhile.
func (a *admin) checkLinks() error {
	if a.Machine.Shards().Sharded() {
		return nil
	}
	count, link := a.Machine.CrossSlotLinks()
	if count == 0 {
		return nil
	}
	return fmt.Errorf("compaction rules connect keys of different slots (%d, such as %.100q and %.100q in database %d): "+
		"with cross-slot allow, delete the rules or rename their keys to share a hash tag", count, link.From, link.To, link.DB)
}
