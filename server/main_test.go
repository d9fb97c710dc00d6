package server

import (
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/raftkv/raftkv/tests/support/ballast"
)

func TestMain(m *testing.M) {
	if !strings.Contains(os.Getenv("GODEBUG"), "gcstoptheworld") { // the audits of memory pace the collector themselves
		ballast.Add()
	}
	goleak.VerifyTestMain(m)
}
