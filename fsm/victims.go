package fsm

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/entry"
)

// Victims is the inverse of Evict, for a proposal of which Evicts reports true. The keys alias p.
func Victims(p *entry.Proposal) (victims []Victim) {
	args := p.Commands[0].Args
	for i := 1; i+1 < len(args); i += 2 {
		stamp, _ := binary.Uvarint(args[i+1])
		victims = append(victims, Victim{DB: int(stamp % Databases), Key: args[i], Version: stamp / Databases})
	}
	return victims
}
