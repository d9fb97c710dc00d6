package keyspace

// Counts holds statistics for INFO. They are not part of the state.
type Counts struct {
	// Changes counts the write commands that changed data.
	Changes                    uint64
	ExpiredKeys, ExpiredFields Expirations
}

// Expirations counts expired keys or fields that were removed.
type Expirations struct {
	Total  uint64
	Active uint64 // those that RemoveDue or SetWallOffset removed, rather than a command
}

func (e *Expirations) add(n int, active bool) {
	if e.Total += uint64(n); active {
		e.Active += uint64(n)
	}
}

// MoveCounts adds the counts since its last call to sum.
func (s *Space) MoveCounts(sum *Counts) {
	c := &s.counts
	sum.Changes += c.Changes
	sum.ExpiredKeys.Total += c.ExpiredKeys.Total
	sum.ExpiredKeys.Active += c.ExpiredKeys.Active
	sum.ExpiredFields.Total += c.ExpiredFields.Total
	sum.ExpiredFields.Active += c.ExpiredFields.Active
	*c = Counts{}
}

// IgnoreChanges makes CountChange disregard the writes so far.
func (t *Txn) IgnoreChanges() { t.space.changed = false }

// CountChange counts one change if any key was written since IgnoreChanges.
func (t *Txn) CountChange() {
	if t.space.changed {
		t.space.counts.Changes++
	}
}

// CountLibraryChange counts a change to the function libraries, which are saved with the keys.
func (t *Txn) CountLibraryChange() { t.space.counts.Changes++ }

// CountExpiredMember records that a command removed a member by giving it a past deadline.
func (t *Txn) CountExpiredMember() { t.space.counts.ExpiredFields.add(1, false) }
