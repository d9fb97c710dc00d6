package keyspace

import "github.com/raftkv/raftkv/fsm/feature"

// Spend charges the running command for work by adding steps to v.Steps. The amount must depend
// only on replicated state and the command's arguments. At cluster versions below feature.FullStepCosts,
// Spend does nothing.
func (v *View) Spend(steps int) {
	if v.ClusterVersion >= feature.FullStepCosts {
		v.Steps += steps
	}
}

// Exhausted reports whether the running command has spent more steps than its script has left, or
// has been refused memory. It will fail, so it may stop with any result.
func (v *View) Exhausted() bool {
	return v.Scripted && v.Steps > v.StepsLeft && v.ClusterVersion >= feature.FullStepCosts || v.Memory.Exceeded()
}

const (
	keySteps   = 4   // visiting one key in an iteration
	flushSteps = 100 // replacing a database
)
