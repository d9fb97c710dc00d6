//go:build linux

package chaos

import (
	"math/bits"
	"math/rand/v2"
	"strings"
)

// A Profile is the set of features that a combined run asks for. It may be one that the product refuses.
type Profile struct {
	Groups     bool // several of them
	TLS        bool // on all ports, with client certificates
	Users      bool // the clients are a restricted user, and intruders try to get in
	Forwarding bool
	Encryption bool
	Archive    bool // from the start; otherwise it is turned on after the faults
	Eviction   bool // the home group is a full cache
	Limits     bool // little memory, and low step limits
	Learner    bool // one in each group
	Bolt       bool // instead of the segmented log
	Upgrade    bool // from the previous release, during the faults
	Tiering    bool // with tiny budgets that change at restarts, and with large values
}

// blockSize is the number of consecutive seeds, from 1, that cover every pair of options.
const blockSize = 16

// An option is a field of a Profile. It changes with the parity of the bits that mask selects from a seed's position in
// its block. The masks differ, so any two options take each of their four values in a quarter of a block. No mask is
// the XOR of the masks of a refused pair, which would tie its option to the refusal.
type option struct {
	name string
	mask uint64
	on   *bool
}

func (p *Profile) options() []option {
	return []option{
		{"groups", 1, &p.Groups}, {"forwarding", 2, &p.Forwarding}, {"encryption", 4, &p.Encryption}, {"bolt", 8, &p.Bolt},
		{"tls", 5, &p.TLS}, {"users", 6, &p.Users}, {"archive", 10, &p.Archive}, {"eviction", 11, &p.Eviction},
		{"limits", 13, &p.Limits}, {"learner", 14, &p.Learner}, {"upgrade", 15, &p.Upgrade}, {"tiering", 7, &p.Tiering},
	}
}

// DrawProfile returns the profile of a seed. Seed 1 has every option but the two slowest, groups and the upgrade.
func DrawProfile(seed uint64) Profile {
	var p Profile
	block, position := (seed-1)/blockSize, (seed-1)%blockSize
	rnd := rand.New(rand.NewPCG(block, 0xc0b))
	for _, o := range p.options() {
		first := o.on != &p.Groups && o.on != &p.Upgrade
		if block > 0 {
			first = rnd.IntN(2) == 0
		}
		*o.on = first == (bits.OnesCount64(position&o.mask)%2 == 0)
	}
	return p
}

// refusesForwarding reports whether the profile asks the previous release to forward with several groups.
func (p Profile) refusesForwarding() bool { return p.Forwarding && p.Groups && p.Upgrade }

// forwards reports whether the run has forwarding ports.
func (p Profile) forwards() bool { return p.Forwarding && !p.refusesForwarding() }

// String lists the options that are on.
func (p Profile) String() string {
	var names []string
	for _, o := range p.options() {
		if *o.on {
			names = append(names, o.name)
		}
	}
	if names == nil {
		return "no options"
	}
	return strings.Join(names, " ")
}
