//go:build faults

package faults

import (
	"bytes"
	"os"
	"strings"
	"time"
)

// Detonate triggers the failure named by a written key. Other keys are ignored.
//
//	poison:panic        panics
//	poison:fatal        crashes the process without running deferred functions
//	poison:memory       allocates until the process is killed
//	poison:stall:FILE   blocks while FILE exists
func Detonate(key string) {
	switch key {
	case "poison:panic":
		panic("planted poison entry")
	case "poison:fatal":
		go panic("planted poison entry")
		select {}
	case "poison:memory":
		var held [][]byte
		for len(held) < 1<<10 { // a test without a memory limit must not take the machine down
			held = append(held, bytes.Repeat([]byte{1}, 1<<20))
		}
		panic("planted poison entry: 1 GiB did not reach a memory limit")
	}
	if file, ok := strings.CutPrefix(key, "poison:stall:"); ok {
		for _, err := os.Stat(file); err == nil; _, err = os.Stat(file) {
			time.Sleep(5 * time.Millisecond)
		}
	}
}
