//go:build integration

package memory

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// limitEnv sets the memory limit in TestShapes, in MiB.
const limitEnv = "RAFTKV_TEST_LIMIT_MB"

// A shape returns the command that creates a key.
type shape func(l *load, key string) []any

// addShape sends one pipeline that creates keys.
func (l *load) addShape(t *testing.T, s shape) {
	t.Helper()
	pipe := l.client.Pipeline()
	for range keysPerFill {
		pipe.Do(t.Context(), s(l, fmt.Sprint("u:", l.keys))...)
		l.keys++
	}
	proc.Must(t, l.exec(t.Context(), pipe))
}
