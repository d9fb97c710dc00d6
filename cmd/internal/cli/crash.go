package cli

import (
	"os"
	"syscall"
)

// crash kills the process for DEBUG PANIC and similar commands, without closing files or
// transferring leadership. It never returns.
func (p *process) crash(kind string) {
	p.logQueue.Flush()
	if kind == "SEGFAULT" {
		if self, err := os.FindProcess(os.Getpid()); err == nil && self.Signal(syscall.SIGSEGV) == nil {
			select {} // wait for the signal
		}
	}
	go panic("DEBUG " + kind + ": crash requested by a client") // on a new goroutine, so that nothing recovers it
	select {}
}
