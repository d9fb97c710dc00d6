// Package secret defines what nodes prove to each other: the cluster secret, and the passwords and join tokens of nodes
// that do not have it yet. It does no I/O. Package transport runs the handshake, and package membership distributes the
// secret. See DESIGN.md.
package secret

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"errors"
	"slices"
)

// MaxSecrets limits the secrets that a node holds. Each leader whose rotation is interrupted can leave one behind.
const MaxSecrets = 32

const keySize = 32

// A Secret is a random key that all nodes of a cluster share. The JSON field names in this file are stored and sent.
type Secret struct {
	Generation uint64
	Key        []byte
}

// New returns a new secret of the given generation.
func New(generation uint64) Secret {
	key := make([]byte, keySize)
	rand.Read(key) // never fails
	return Secret{generation, key}
}

// Compare orders secrets from oldest to newest. Two leaders may choose the same generation.
func Compare(a, b Secret) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), bytes.Compare(a.Key, b.Key))
}

// A Set holds a node's secrets. It is immutable. The zero value is the set of a node whose cluster has no secret.
type Set struct {
	// Secrets is sorted by Compare. It has several elements only while a rotation is unfinished.
	Secrets []Secret
	// Required is set once every node of the cluster has one of Secrets, so that peers without one can be refused.
	Required bool
}

// Initial returns the set of a new cluster.
func Initial() Set { return Set{Secrets: []Secret{New(1)}, Required: true} }

// Newest returns the newest secret, or the zero Secret.
func (s Set) Newest() Secret {
	if len(s.Secrets) == 0 {
		return Secret{}
	}
	return s.Secrets[len(s.Secrets)-1]
}

// Step is one step of distributing secrets. A step starts only when all nodes have finished the previous one.
type Step string

// The steps.
const (
	Poll    Step = "poll"    // change nothing, but fail if a rotation must not begin
	Add     Step = "add"     // store the secrets next to the present ones
	Renew   Step = "renew"   // prove them for the open connections
	Retire  Step = "retire"  // drop all older secrets, and the connections that depend on them
	Replace Step = "replace" // like Retire, but drop all other secrets; for a group that joins a cluster
)

// An Update asks a node to take a step.
type Update struct {
	Step    Step
	Secrets []Secret // sorted by Compare
}

// With returns the set after u. Retire keeps newer secrets, so concurrent rotations always leave all nodes with a
// common one: the newest that any node has retired the others for.
func (s Set) With(u Update) (Set, error) {
	if err := Check(u.Secrets); err != nil {
		return s, err
	}
	all := slices.SortedFunc(slices.Values(slices.Concat(s.Secrets, u.Secrets)), Compare)
	all = slices.CompactFunc(all, func(a, b Secret) bool { return Compare(a, b) == 0 })
	next := Set{Secrets: all, Required: s.Required}
	if s.Required { // a late request must not bring back a secret that was retired since
		next.Secrets = notOlder(next.Secrets, s.Secrets[0])
	}
	switch u.Step {
	case Add:
	case Poll, Renew:
		return s, nil
	case Retire:
		next = Set{Secrets: notOlder(next.Secrets, u.Secrets[0]), Required: true}
	case Replace:
		next = Set{Secrets: u.Secrets, Required: true}
	default:
		return s, errors.New("unknown step for the cluster secret")
	}
	if len(next.Secrets) > MaxSecrets {
		return s, errors.New("too many unfinished rotations of the cluster secret")
	}
	return next, nil
}

// NewerThan returns the generation of the newest secret if that is newer than all those of u, and 0 otherwise.
func (s Set) NewerThan(u Update) uint64 {
	if Compare(s.Newest(), Set{Secrets: u.Secrets}.Newest()) > 0 {
		return s.Newest().Generation
	}
	return 0
}

// Check validates the secrets that a peer has sent.
func Check(secrets []Secret) error {
	isMalformed := func(s Secret) bool { return len(s.Key) != keySize }
	if len(secrets) == 0 || len(secrets) > MaxSecrets || !slices.IsSortedFunc(secrets, Compare) || slices.ContainsFunc(secrets, isMalformed) {
		return errors.New("malformed cluster secret")
	}
	return nil
}

func notOlder(sorted []Secret, oldest Secret) []Secret {
	i, _ := slices.BinarySearchFunc(sorted, oldest, Compare)
	return sorted[i:]
}
