package poison

import (
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/fsm"
)

// Plant arms the poison fault in m, if the fault is switched on. Listeners run inside Apply and under
// the Machine's lock, so the fault behaves like a bug in a command.
func Plant(m *fsm.Machine) {
	if !faults.On(faults.Poison) {
		return
	}
	m.Listen(func(events []fsm.Event) {
		for i := range events {
			faults.Detonate(string(events[i].Key))
		}
	})
}
