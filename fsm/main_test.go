package fsm

import (
	"testing"

	"github.com/raftkv/raftkv/tests/support/ballast"
)

func TestMain(m *testing.M) {
	ballast.Add()
	m.Run()
}
