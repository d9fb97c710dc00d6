//go:build integration

package monitoring

import (
	"testing"

	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestEveryFindingHasARunbookEntry(t *testing.T) {
	binary := proc.Build(t)
	for _, code := range diagnosis.Codes {
		wantHelp(t, binary, string(code), "### "+string(code))
	}
}
