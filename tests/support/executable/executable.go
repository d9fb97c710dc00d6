// Package executable writes scripts that a test is about to run.
package executable

import (
	"os"
	"syscall"
)

// Write is like os.WriteFile for a script. No other test starts a process meanwhile. That process would inherit the
// open file for a moment, and running the script would fail with "text file busy".
func Write(path, script string) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, []byte(script), 0o755)
}
