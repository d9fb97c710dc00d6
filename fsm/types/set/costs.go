package set

import "github.com/raftkv/raftkv/fsm/command"

// LookupSteps returns the cost of a membership test, which is linear in a small set.
func LookupSteps(s *Set) int {
	if s.Small() && !s.Ints() {
		return 1 + s.Len()/6
	}
	return command.LookupSteps
}

// changeSteps returns the cost of adding or removing a member.
func changeSteps(s *Set) int {
	if s.Small() {
		return LookupSteps(s) + s.Size()/1024
	}
	return command.ChangeSteps
}

// rankSteps returns the cost of finding a member by rank.
func rankSteps(s *Set) int {
	if s.Small() {
		return LookupSteps(s)
	}
	return command.RankSteps
}
