package commands

import "github.com/raftkv/raftkv/fsm/keyspace"

// Effect states the effects of a call that has changed something.
type Effect func(*keyspace.Txn, Args)

// Effect returns how the command's effects are made.
func (c *Command) Effect() Effect { return asGiven }

// Record writes the effects of a call that has ended with err to the journal.
func (effect Effect) Record(t *keyspace.Txn, args Args, err error) {
	if t.Effects().Changed() && err == nil {
		effect(t, args)
	}
	t.Effects().Forget()
}

// RecordValues forgets what was gathered outside of a command.
func RecordValues(t *keyspace.Txn) { t.Effects().Forget() }

func asGiven(t *keyspace.Txn, args Args) { t.Effects().Repeat(t.DB(), args) }
