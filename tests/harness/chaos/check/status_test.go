package check

import (
	"testing"
	"time"
)

// observations returns an Observation for each second of a pattern, in which x marks a problem.
func observations(pattern string, offset time.Duration) (all []Observation) {
	for i, mark := range pattern {
		at := time.Duration(i)*time.Second + offset
		o := Observation{Call: int64(at), Return: int64(at + 100*time.Millisecond)}
		if mark == 'x' {
			o.Problem = "a problem"
		}
		all = append(all, o)
	}
	return all
}

func TestCheckHealthy(t *testing.T) {
	for _, tt := range []struct {
		name, samples, attempts string
		grace                   time.Duration
		violation               bool
	}{
		{"all is well", "..........", "..........", 4, false},
		{"an outage is reported", "..xxxxxx..", "..xxxxxx..", 4, false},
		{"an outage is reported late", "......xx..", "..xxxxxx..", 4, false},
		{"an outage is reported too late", ".........x", "..xxxxxxxx", 4, true},
		{"an outage is not reported", "..........", "..xxxxx...", 4, true},
		{"an outage ends within the grace period", "..........", "..xxxx....", 4, false},
		{"healthy too early", "xx........", "xxxxxxxx..", 4, true},
		{"the status flaps", "...x...x..", "xxxxxxxxxx", 4, false},
		{"a success interrupts the failures", "..........", "xxxx.xxxx.", 4, false},
		{"failures after the last sample", "...", "..xxxxxxxx", 4, false},
		{"two failures", "..........", "..xx......", 0, false},
		{"never healthy", "xxxxxxxxxx", "xxxxxxxxxx", 4, false},
	} {
		err := CheckHealthy(observations(tt.samples, 0), observations(tt.attempts, 500*time.Millisecond), tt.grace*time.Second)
		if (err != nil) != tt.violation {
			t.Errorf("%s: got %v, want a violation: %t", tt.name, err, tt.violation)
		}
	}
}
