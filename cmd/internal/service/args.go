package service

import (
	"os"
	"strings"
	"unsafe"
)

// HideArgs replaces the process's arguments with the result of redact, and returns the original arguments without the
// program's name. Afterwards ps, /proc/PID/cmdline and os.Args show only the redacted arguments, and so does a child
// that is started with os.Args.
//
// redact must return one string for each argument. ps cuts off a string that is longer than the original. HideArgs must be
// called before anything else keeps or changes an element of os.Args.
func HideArgs(redact func(args []string) []string) (args []string) {
	for _, arg := range os.Args[1:] {
		args = append(args, strings.Clone(arg))
	}
	for i, shown := range redact(args) {
		if shown == args[i] {
			continue
		}
		// The runtime does not copy the arguments, so this is the memory that the kernel shows.
		memory := unsafe.Slice(unsafe.StringData(os.Args[i+1]), len(args[i]))
		os.Args[i+1] = shown
		clear(memory[copy(memory, shown):])
	}
	return args
}
