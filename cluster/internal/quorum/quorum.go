// Package quorum decides whether a set of voters can elect a leader and commit entries. It works
// from a description of the voters, which the caller gathers.
package quorum

import (
	"fmt"
	"slices"
	"strings"
)

// Voter describes one voter of a configuration.
type Voter struct {
	ID string
	// Unavailable is the reason why the voter does not count toward a quorum, or empty if it
	// counts. Error messages append it to the voter's ID, as in "node2 does not answer".
	Unavailable string
	// CannotLead is like Unavailable, for a voter that counts but should not be the leader.
	CannotLead string
	// Unreachable lists the members that this voter cannot connect to.
	Unreachable []string
}

// Size returns the quorum size for n voters.
func Size(n int) int { return n/2 + 1 }

// Check returns nil if some voter can lead and is connected to a quorum. Otherwise the error names
// the voters responsible.
func Check(voters []Voter) error {
	need := Size(len(voters))
	var reasons []string
	for _, v := range voters {
		if v.Unavailable != "" {
			reasons = append(reasons, v.ID+" "+v.Unavailable)
			continue
		}
		connected := 0
		for _, other := range voters {
			switch {
			case other.Unavailable != "":
			case slices.Contains(v.Unreachable, other.ID):
				reasons = append(reasons, v.ID+" cannot connect to "+other.ID)
			case !slices.Contains(other.Unreachable, v.ID):
				connected++
			}
		}
		if v.CannotLead != "" {
			reasons = append(reasons, v.ID+" "+v.CannotLead)
		} else if connected >= need {
			return nil
		}
	}
	return fmt.Errorf("a quorum needs %d of %d voters, but %s", need, len(voters), strings.Join(reasons, ", "))
}
