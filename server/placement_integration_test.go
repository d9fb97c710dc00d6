//go:build integration && !nightly

package server

import "testing"

// TestPlacementOfEachClass runs the first command of each class in every situation. In the nightly tier,
// TestPlacement does so for all commands.
func TestPlacementOfEachClass(t *testing.T) {
	checkPlacement(t, func(i int, all []situation) []situation {
		if i > 0 {
			return nil
		}
		return all
	})
}
