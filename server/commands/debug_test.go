package commands

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
)

// Numbers are parsed as in C.
func TestLeadingNumbers(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"1": time.Second, "\t\n 1": time.Second, "1" + strings.Repeat("x", 1<<20): time.Second, "0.25x": 250 * time.Millisecond, "x": 0, "": 0, "-1": 0, "nan": 0, " 2": 2 * time.Second,
		"1_000": time.Second, "0x10": 16 * time.Second, "0x.8p1s": time.Second, "0x": 0, "\t1": time.Second, "-0x1": 0, "_1": 0,
	} {
		if got := leadingSeconds([]byte(text)); got != want {
			t.Errorf("%q is %v, want %v", text, got, want)
		}
	}
	if leadingSeconds([]byte("inf")) < time.Hour {
		t.Error("infinite duration was not clamped to a large value")
	}
	for text, want := range map[string]int64{"1": 1, "-1": -1, "0": 0, "1x": 1, "x": 0, "": 0, " 7": 7, "-": 0} {
		if got := leadingNumber([]byte(text)); got != want {
			t.Errorf("%q is %d, want %d", text, got, want)
		}
	}
}

// HELP lists the supported subcommands; all others fail with a reason.
func TestDebugHelp(t *testing.T) {
	w := resp.NewWriter(2, nil)
	debugHelp(w)
	help := string(w.Bytes())
	for _, d := range debugSubcommands.All() {
		if listed := strings.Contains(help, "+"+d.Name+" ") || strings.Contains(help, "+"+d.Name+"\r\n"); listed != (d.Summary != "") {
			t.Errorf("%s: in HELP %v", d.Name, listed)
		}
		if d.Summary != "" || !d.Accepts(2) {
			continue
		}
		if err := cmdDebug(caller{}, [][]byte{[]byte("DEBUG"), []byte(d.Name)}, w); err == nil || !strings.Contains(err.Error(), "is not available: ") {
			t.Errorf("%s: %v", d.Name, err)
		}
	}
}
