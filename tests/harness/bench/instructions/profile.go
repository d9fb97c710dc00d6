//go:build linux

package main

import (
	"errors"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A profile is callgrind's record of an interval.
type profile struct {
	text         string
	instructions int64
	elapsed      time.Duration
}

var (
	totals = regexp.MustCompile(`\ntotals: (\d+)`)
	sysmon = regexp.MustCompile(`fn=\((\d+)\) runtime\.sysmon\n`) // the first mention of a function defines its ID
)

// countInstructions returns the total of a profile without the Go runtime's monitor thread, which
// polls for as long as the node is busy and so counts time rather than work.
func countInstructions(text string) (int64, error) {
	match := totals.FindStringSubmatch(text)
	if match == nil {
		return 0, errors.New("callgrind's profile has no totals")
	}
	total, err := strconv.ParseInt(match[1], 10, 64)
	id := sysmon.FindStringSubmatch(text)
	if err != nil || id == nil {
		return total, err
	}
	call := regexp.MustCompile(`\ncfn=\(` + id[1] + `\).*\ncalls=.*\n\S+ (\d+)`).FindStringSubmatch(text)
	if call == nil {
		return 0, errors.New("callgrind's profile has no call of runtime.sysmon")
	}
	monitor, err := strconv.ParseInt(call[1], 10, 64)
	return total - monitor, err
}

// save writes the profile for callgrind_annotate, which would otherwise take a call that began
// before the interval for the caller's own cost.
func (p *profile) save(file string) error {
	return os.WriteFile(file, []byte(strings.ReplaceAll(p.text, "\ncalls=0 ", "\ncalls=1 ")), 0o644)
}
