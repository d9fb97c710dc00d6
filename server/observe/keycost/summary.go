package keycost

import (
	"maps"
	"slices"
)

const (
	// maxTracked is the number of keys up to which a summary is exact.
	maxTracked = 4096
	// maxKeyLen is where names are truncated. Keys that share such a prefix count as one.
	maxKeyLen = 1024
)

// A summary finds the heaviest keys in bounded memory. It is a weighted Misra-Gries summary, which
// underestimates a key's weight by at most 2/maxTracked of the total. The zero value is ready to use.
type summary struct{ keys map[string]*counter }

type counter struct {
	weight int64 // since the key was last added
	credit int64 // weight, less what prune has subtracted
}

// add does not retain key.
func (s *summary) add(key []byte, weight int64) {
	key = key[:min(len(key), maxKeyLen)]
	c := s.keys[string(key)]
	if c == nil {
		if s.keys == nil {
			s.keys = make(map[string]*counter)
		} else if len(s.keys) == maxTracked {
			s.prune()
		}
		c = new(counter)
		s.keys[string(key)] = c
	}
	c.weight += weight
	c.credit += weight
}

// prune subtracts the median credit from all keys, which removes at least half of them.
func (s *summary) prune() {
	credits := make([]int64, 0, len(s.keys))
	for _, c := range s.keys {
		credits = append(credits, c.credit)
	}
	slices.Sort(credits)
	median := credits[len(credits)/2]
	maps.DeleteFunc(s.keys, func(_ string, c *counter) bool {
		c.credit -= median
		return c.credit <= 0
	})
}

// top returns the n heaviest keys.
func (s *summary) top(n int) []Key {
	if n == 0 {
		return nil
	}
	weights := make(map[string]int64, len(s.keys))
	for name, c := range s.keys {
		weights[name] = c.weight
	}
	return rank(weights, n)
}
