package keyspace

import (
	"iter"
	"slices"

	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxWithheldBytes caps the memory of withheld expiries. Further ones are lost if the move is canceled.
	maxWithheldBytes = 16 << 20
	// withheldCost is about the size of an expiry, and nameCost of one of its field names, without their text.
	withheldCost, nameCost = 96, 32
)

// An expiry describes the removal of an expired key, or of expired fields.
type expiry struct {
	fields  int              // 0 if the key's own deadline has passed
	names   iter.Seq[[]byte] // of the fields
	emptied bool             // the fields were the last ones
}

type withheldExpiry struct {
	db  int
	key []byte
	expiry
}

// isLeaving reports whether key is in a frozen slot. The target no longer learns of its removal, and so reports
// its expiry. Reporting it here too would notify subscribers twice.
func (s *slotState) isLeaving(key []byte) bool { return s.frozen && s.outgoing.containsKey(key) }

// withhold keeps a copy of an expiry in a frozen slot, in case the move is canceled. From feature.DeferredExpiry, only
// the fields of live hashes get here.
//
// If the move completes, the target reports the expiry instead. It cannot do so for a field that was removed here before
// its hash was copied, as happens to a hash that was written just before the freeze. That "hexpired" notification is lost.
func (t *Txn) withhold(key []byte, x expiry) {
	s := t.space
	var copies [][]byte
	s.withheldBytes += withheldCost + len(key)
	if x.fields > 0 && t.NotifiesFields() {
		for name := range x.names {
			if s.withheldBytes += nameCost + len(name); s.withheldBytes > maxWithheldBytes {
				return
			}
			copies = append(copies, bigcopy.Clone(name))
		}
	}
	if s.withheldBytes <= maxWithheldBytes {
		s.withheld = append(s.withheld, withheldExpiry{t.index, bigcopy.Clone(key), expiry{x.fields, slices.Values(copies), x.emptied}})
	}
}

// releaseWithheld reports the withheld expiries of the slots that have stayed, and drops the others.
func (s *Space) releaseWithheld() {
	for _, x := range s.withheld {
		if !s.layout.hides(x.key) {
			t := Txn{View{space: s, index: x.db}}
			t.announceExpiry(x.key, x.expiry, true)
		}
	}
	s.withheld, s.withheldBytes = nil, 0
}
