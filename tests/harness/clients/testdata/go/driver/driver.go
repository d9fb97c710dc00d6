// Package driver is what the drivers in Go share: their command line, and their talk with the
// harness. ../../../DESIGN.md describes both.
package driver

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
)

// Script is the script that every driver runs.
const Script = "return redis.call('INCRBY', KEYS[1], ARGV[1])"

// The command line.
var (
	Mode   = os.Args[1]
	DB     = Must(strconv.Atoi(os.Args[2]))
	Prefix = os.Args[3]
	Addrs  = os.Args[4:]
)

// Must ends the driver if there is an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Check ends the driver if there is an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Say tells the harness what a feature gave.
func Say(feature string, values ...any) {
	fmt.Println(append([]any{feature}, values...)...)
}

// SayVersion tells which version of a module the driver was built with.
func SayVersion(module string) {
	info, _ := debug.ReadBuildInfo()
	for _, dep := range info.Deps {
		if dep.Path == module {
			Say("version", strings.TrimPrefix(dep.Version, "v"))
		}
	}
}

// Serve writes each number that the harness sends, and tells how it went.
func Serve(write func(number string) error) {
	Say("ready")
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if err := write(in.Text()); err != nil {
			Say("error", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			Say("ok")
		}
	}
}
