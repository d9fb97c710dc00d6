//go:build linux

package peers

import (
	"fmt"
	"os"
	"syscall"
)

// DiskIO counts what a server has transferred to and from its disk. Reads that the page cache serves do not count.
type DiskIO struct {
	ReadBytes, WrittenBytes int64
	// Reads is the number of read requests of the whole device, so it includes those of other processes.
	Reads int64
}

// DiskIOOf returns the totals of a server.
func DiskIOOf(s Server) (sum DiskIO, err error) {
	for _, pid := range s.PIDs() {
		text, err := procFile(pid, "io")
		if err != nil {
			return sum, err
		}
		for name, into := range map[string]*int64{"read_bytes": &sum.ReadBytes, "write_bytes": &sum.WrittenBytes} {
			bytes, err := field(text, name)
			if err != nil {
				return sum, err
			}
			*into += bytes
		}
	}
	sum.Reads, err = deviceReads(s.Dir())
	return sum, err
}

// Since returns what was transferred after before.
func (d DiskIO) Since(before DiskIO) DiskIO {
	return DiskIO{d.ReadBytes - before.ReadBytes, d.WrittenBytes - before.WrittenBytes, d.Reads - before.Reads}
}

// deviceReads returns the number of reads that the block device of a directory has completed.
func deviceReads(dir string) (reads int64, err error) {
	var stat syscall.Stat_t
	if err := syscall.Stat(dir, &stat); err != nil {
		return 0, err
	}
	major, minor := stat.Dev>>8&0xfff, stat.Dev&0xff|stat.Dev>>12&0xfff00 // see makedev(3)
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", major, minor))
	if err != nil {
		return 0, fmt.Errorf("%s is not on a block device: %w", dir, err)
	}
	_, err = fmt.Sscan(string(text), &reads)
	return reads, err
}
