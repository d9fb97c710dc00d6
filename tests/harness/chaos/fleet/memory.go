//go:build linux

package fleet

import (
	"fmt"
	"os"
	"strings"
)

// PeakMemory returns the largest resident size that the running process has had, in bytes, less the
// files that it has mapped now. Those are mostly the binary, whose pages the nodes share, and which
// the kernel drops before it kills a process for lack of memory.
func (n *Node) PeakMemory() (int64, error) {
	pid := n.PID()
	if pid == 0 {
		return 0, fmt.Errorf("%s is not running", n.Name)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var peak, files int64
	for field, kib := range map[string]*int64{"VmHWM:": &peak, "RssFile:": &files} {
		_, value, _ := strings.Cut(string(status), field)
		if _, err := fmt.Sscan(value, kib); err != nil {
			return 0, fmt.Errorf("%s: %s %w", n.Name, field, err)
		}
	}
	return (peak - files) << 10, nil
}
