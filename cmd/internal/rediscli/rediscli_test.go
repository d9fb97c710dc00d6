package rediscli

import (
	"bufio"
	"strings"
	"testing"
	"testing/iotest"
)

func TestBadOptions(t *testing.T) {
	for line, want := range map[string]string{
		"--bigkeys":            "Unrecognized option or bad number of args for: '--bigkeys'",
		"--cluster check":      "Unrecognized option or bad number of args for: '--cluster'",
		"-a":                   "Unrecognized option or bad number of args for: '-a'",
		"-p 65536 ping":        "invalid value for -p",
		"-t soon ping":         "invalid value for -t",
		"-u redis://:hunter2%": "invalid value for -u",
	} {
		var stderr strings.Builder
		status := Run(Process{Args: strings.Fields(line), Stderr: &stderr})
		if got := stderr.String(); status != 1 || !strings.HasPrefix(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %d and %q, want 1 and %q", line, status, got, want)
		}
	}
}

func TestCopyUntil(t *testing.T) {
	for input, complete := range map[string]bool{"data MAR dataMARK": true, "data MAR dataMAR": false} {
		var out strings.Builder
		err := copyUntil(&out, bufio.NewReader(iotest.OneByteReader(strings.NewReader(input))), []byte("MARK"))
		if (err == nil) != complete || out.String() != "data MAR data" {
			t.Errorf("%q: got %q, %v", input, &out, err)
		}
	}
}
