package poison

import (
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm"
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
