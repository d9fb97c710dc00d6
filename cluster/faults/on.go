//go:build faults

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	fsmfaults "github.com/raftkv/raftkv/fsm/faults"
)

// Enabled reports whether the binary was built with the faults tag.
const Enabled = true

var (
	switches  = parse(os.Getenv("RAFTKV_FAULT"))
	stallFile = os.Getenv("RAFTKV_FAULT_DISK")
	breakDir  = os.Getenv("RAFTKV_FAULT_BREAK")
	offset    atomic.Int64 // wall clock offset in nanoseconds
)

// Install passes the switches to the state machine. Call it before the first read.
func Install() { fsmfaults.UncheckedReads = On(UncheckedReads) }

// watchClockFile starts polling the clock offset file.
var watchClockFile = sync.OnceFunc(func() {
	if file := os.Getenv("RAFTKV_FAULT_CLOCK"); file != "" {
		setClock(file)
		go func() {
			for range time.Tick(20 * time.Millisecond) {
				setClock(file)
			}
		}()
	}
})

func parse(list string) []Switch {
	known := []Switch{
		VerifyLeader, AckEarly, ApplyEarly, LocalClock, DropTail, LoseElement, DoubleElement, NoFence, IgnoreBound, StaleBackup, Poison,
		UncheckedReads, TakeEarly, LeaveChanges, LeaveReplies, LeaveToken, NoClockOffset, StaleIndex, UncheckedSlots, RouteReversed, RouteTwice,
	}
	var on []Switch
	for _, name := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) {
		if !slices.Contains(known, Switch(name)) {
			fmt.Fprintf(os.Stderr, "RAFTKV_FAULT: unknown fault %q; valid faults are %q\n", name, known)
			os.Exit(2)
		}
		on = append(on, Switch(name))
	}
	return on
}

// setClock loads the offset from file. A missing or malformed file is ignored, because the test may
// be rewriting it.
func setClock(file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		return
	}
	if ms, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil {
		offset.Store(ms * int64(time.Millisecond))
	}
}

// On reports whether a fault is enabled.
func On(s Switch) bool { return slices.Contains(switches, s) }

// Now returns the wall clock time plus the injected offset.
func Now() time.Time {
	watchClockFile()
	return time.Now().Add(time.Duration(offset.Load()))
}

// AwaitDisk blocks while the RAFTKV_FAULT_DISK file exists.
func AwaitDisk() { awaitRemoval(stallFile) }

// Breakpoint does nothing unless RAFTKV_FAULT_BREAK contains a file with the given name. It renames
// that file to "NAME DETAIL", which only one process can do, and blocks until the file is removed.
func Breakpoint(name, detail string) {
	file := filepath.Join(breakDir, name)
	if hit := file + " " + detail; breakDir != "" && os.Rename(file, hit) == nil {
		awaitRemoval(hit)
	}
}

func awaitRemoval(file string) {
	for file != "" {
		if _, err := os.Stat(file); err != nil {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}
