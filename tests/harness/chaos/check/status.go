package check

import (
	"fmt"
	"time"
)

// An Observation is one request for a node's status, or one attempt at something that a healthy status promises.
// Problem is empty if the verdict was healthy, or if the attempt succeeded.
type Observation struct {
	Call, Return int64
	Problem      string
}

// minBrokenPromises is the number of failures in a row that CheckHealthy needs. A single one may have met a fault
// that began and ended between two samples.
const minBrokenPromises = 3

// CheckHealthy returns an error if a node's status stayed healthy while attempts kept failing. Both lists are in order,
// and their elements do not overlap.
//
// A status may lag behind a fault, so failures count only if they follow each other for the grace period, entirely
// between two healthy samples that have only healthy samples between them.
func CheckHealthy(samples, attempts []Observation, grace time.Duration) error {
	for first := 0; first < len(samples); {
		end := first
		for end < len(samples) && samples[end].Problem == "" {
			end++
		}
		if end > first {
			if err := checkAttempts(attempts, samples[first].Return, samples[end-1].Call, grace); err != nil {
				return err
			}
		}
		first = end + 1
	}
	return nil
}

// checkAttempts checks the attempts within a healthy period.
func checkAttempts(attempts []Observation, from, to int64, grace time.Duration) error {
	var failures int
	var since int64
	for _, a := range attempts {
		if a.Call < from || a.Return > to || a.Problem == "" {
			failures = 0
			continue
		}
		if failures++; failures == 1 {
			since = a.Call
		}
		if failures >= minBrokenPromises && time.Duration(a.Call-since) >= grace {
			return fmt.Errorf("all %d attempts from %.3f s to %.3f s failed, the last with: %s",
				failures, time.Duration(since).Seconds(), time.Duration(a.Return).Seconds(), a.Problem)
		}
	}
	return nil
}
