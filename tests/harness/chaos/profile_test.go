//go:build linux

package chaos

import "testing"

// Every block of seeds has all four values of each pair of options, apart from the seeds with a refused pair.
func TestSeedsCoverAllPairs(t *testing.T) {
	type pair struct {
		a, b     string
		onA, onB bool
	}
	for block := range uint64(4) {
		drawn, supported := map[pair]bool{}, map[pair]bool{}
		for i := range uint64(blockSize) {
			p := DrawProfile(block*blockSize + i + 1)
			options := p.options()
			for j, a := range options {
				for _, b := range options[:j] {
					key := pair{a.name, b.name, *a.on, *b.on}
					if drawn[key] = true; !p.refusesForwarding() && !(p.Bolt && p.Encryption) {
						supported[key] = true
					}
				}
			}
		}
		n := len(new(Profile).options())
		if want := 4 * n * (n - 1) / 2; len(drawn) != want || len(supported) < want*9/10 {
			t.Errorf("block %d has %d of %d pairs, and %d without a refusal", block, len(drawn), want, len(supported))
		}
	}
}
