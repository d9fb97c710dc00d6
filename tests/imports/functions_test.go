//go:build integration

package imports

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestFunctionLibrariesOfValkey(t *testing.T) {
	t.Parallel()
	source := realredis.Valkey9.Listen(t)
	url, from := "redis://"+source.Addr, client(t, source.Addr, 0)
	load := func(code string) {
		t.Helper()
		// Valkey gives up after half a second of wall time.
		proc.Eventually(t, timeout, "Valkey loads the library", func() error { return from.FunctionLoad(t.Context(), code).Err() })
	}
	load("#!lua name=valkey\nserver.register_function('echo', function(_, args) return server.call('ECHO', args[1]) end)")
	start(t, nil, "--check", url).wantExit(0)
	n := node(t)
	start(t, n, "--cut-over", url).wantExit(0)
	if got := n.MustDo("FCALL", "echo", 0, "hello"); got != "hello" {
		t.Errorf("the imported function returned %v", got)
	}

	source = realredis.Valkey9.Listen(t)
	url, from = "redis://"+source.Addr, client(t, source.Addr, 0)
	load("#!lua name=slow\nfor i = 1, 3e6 do end server.register_function('f', function() end)")
	start(t, nil, "--check", url).wantExit(1, "cannot load the function library slow")
}
