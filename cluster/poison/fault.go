package poison

import (
	"bytes"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// InjectFault installs the poison fault in m if it is enabled. Listeners run inside Apply, under
// the Machine's lock, so the fault behaves like a bug in a command.
func InjectFault(m *fsm.Machine) {
	if !faults.On(faults.Poison) {
		return
	}
	m.Listen(func(events []fsm.Event) {
		for i := range events {
			faults.Detonate(string(events[i].Key))
		}
	})
}

// StallBefore blocks while FILE exists, if a command of b has the key poison:before:FILE. Unlike poison:stall, it stops
// the applier before it has read the entry's commands.
func StallBefore(b *entry.Batch) {
	for i := range b.Proposals {
		for _, c := range b.Proposals[i].Commands {
			if len(c.Args) < 2 {
				continue
			}
			if file, ok := bytes.CutPrefix(c.Args[1], []byte("poison:before:")); ok {
				faults.Detonate("poison:stall:" + string(file))
			}
		}
	}
}
