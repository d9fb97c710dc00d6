//go:build linux

package chaos

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
)

// A Profile is the set of features that a combined run asks for. It may be one that the product refuses.
type Profile struct {
	Groups     bool // several of them
	TLS        bool // on all ports, with client certificates
	Users      bool // the clients are a restricted user, and intruders try to get in
	Forwarding bool // with Groups, the forwarding ports are routers
	Encryption bool
	Archive    bool // from the start; otherwise it is turned on after the faults
	Eviction   bool // the home group is a full cache
	Limits     bool // little memory, and low step limits
	Learner    bool // one in each group
	Bolt       bool // instead of the segmented log
	Upgrade    bool // from the previous release, during the faults
	Tiering    bool // with tiny budgets that change at restarts, and with large values
	HTTP       bool // keys with idempotency keys, and a share of the other workloads' commands
	Series     bool // time series with compactions
	Permanent  bool // faults that do not heal, as in Liveness
	Clocks     bool // wall clocks that are wrong, jump and drift
	Promotion  bool // of the learners, which it implies, and a failback
	Storm      bool // the memory storm's loads, on nodes with a memory limit
}

// blockSize is the number of consecutive seeds, from 1, that form a Plackett-Burman design. In a block, any two options take
// each of their four combinations five times, and any three take all eight. It allows up to 19 options.
const blockSize = 20

// squares lists the nonzero squares modulo blockSize-1. Each option uses another rotation of this pattern.
var squares = []uint64{1, 4, 5, 6, 7, 9, 11, 16, 17}

// An option is a field of a Profile.
type option struct {
	name  string
	on    *bool
	quick bool // it is on in seed 1, which make integration runs
}

func (p *Profile) options() []option {
	return []option{
		{"groups", &p.Groups, false}, {"forwarding", &p.Forwarding, true}, {"encryption", &p.Encryption, true}, {"bolt", &p.Bolt, true},
		{"tls", &p.TLS, true}, {"users", &p.Users, true}, {"archive", &p.Archive, true}, {"eviction", &p.Eviction, true},
		{"limits", &p.Limits, true}, {"learner", &p.Learner, true}, {"upgrade", &p.Upgrade, false}, {"tiering", &p.Tiering, true},
		{"http", &p.HTTP, true}, {"series", &p.Series, true}, {"permanent", &p.Permanent, false}, {"clocks", &p.Clocks, false},
		{"promotion", &p.Promotion, false}, {"storm", &p.Storm, false},
	}
}

// DrawProfile returns the profile of a seed.
func DrawProfile(seed uint64) Profile {
	var p Profile
	block, position := (seed-1)/blockSize, (seed-1)%blockSize
	rnd := rand.New(rand.NewPCG(block, 0xc0b))
	for i, o := range p.options() {
		first := o.quick
		if block > 0 {
			first = rnd.IntN(2) == 0
		}
		*o.on = first == (position == 0 || slices.Contains(squares, (position+uint64(i))%(blockSize-1)))
	}
	return p
}

// hasLearners reports whether a learner joins each group.
func (p Profile) hasLearners() bool { return p.Learner || p.Promotion }

// faults returns the short faults that the profile allows, apart from those of Clocks.
func (p Profile) faults() []string {
	return nemesis.CombinedNames(nemesis.Features{Groups: p.Groups, Forwarding: p.Forwarding, Learners: p.hasLearners(), Volumes: p.Permanent})
}

// routes reports whether plain clients use routing ports.
func (p Profile) routes() bool { return p.Groups && p.Forwarding }

// features lists the options that are on, and the router, which two of them imply.
func (p Profile) features() (names []string) {
	for _, o := range p.options() {
		if *o.on {
			names = append(names, o.name)
		}
		if o.on == &p.Forwarding && p.routes() {
			names = append(names, "router")
		}
	}
	return names
}

// String lists the features.
func (p Profile) String() string { return cmp.Or(strings.Join(p.features(), " "), "no options") }
