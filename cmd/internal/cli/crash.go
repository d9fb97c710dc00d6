package cli

import (
	"os"
	"syscall"
)

// crash ends the process at once, for DEBUG PANIC and similar commands. It closes
// nothing, does not hand over leadership, and never returns.
func crash(how string) {
	if how == "SEGFAULT" {
		if self, err := os.FindProcess(os.Getpid()); err == nil && self.Signal(syscall.SIGSEGV) == nil {
			select {} // until the signal arrives
		}
	}
	go panic("DEBUG " + how + ": a client asked for it") // in a new goroutine, where nothing recovers it
	select {}
}
