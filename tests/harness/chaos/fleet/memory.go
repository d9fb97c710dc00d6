//go:build linux

package fleet

import (
	"fmt"
	"os"
	"strings"
)

// PeakMemory returns the largest resident size that the running process has had, in bytes.
func (n *Node) PeakMemory() (int64, error) {
	pid := n.PID()
	if pid == 0 {
		return 0, fmt.Errorf("%s is not running", n.Name)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kib int64
	if _, err := fmt.Sscan(value, &kib); err != nil {
		return 0, fmt.Errorf("VmHWM of %s: %w", n.Name, err)
	}
	return kib << 10, nil
}
