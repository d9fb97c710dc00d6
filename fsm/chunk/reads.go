package chunk

import "github.com/raftkv/raftkv/fsm/entry"

// RestoreReads returns the proposal as this node's client sent it, including its reads. The logged
// commands come from the log, as on every other replica.
func RestoreReads(original, logged *entry.Proposal) *entry.Proposal {
	p := *original
	p.Commands = make([]entry.Command, len(original.Commands))
	next := 0
	for i, c := range original.Commands {
		if !c.Read {
			c.Args, c.Caller = logged.Commands[next].Args, callerAsLogged(c.Caller, logged.Commands[next].Caller)
			next++
		}
		p.Commands[i] = c
	}
	return &p
}

// callerAsLogged returns the original caller, but without its user if the logged caller has none.
// That happens when the proposal was split before the cluster version was raised.
func callerAsLogged(original, logged *entry.Caller) *entry.Caller {
	if original == nil || len(original.User) == 0 || logged != nil && len(logged.User) > 0 {
		return original
	}
	c := *original
	c.User = nil
	return &c
}
