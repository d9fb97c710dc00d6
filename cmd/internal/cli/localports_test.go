package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cmd/internal/config"
)

func TestRunLocalPassesModeFlags(t *testing.T) {
	l, _, err := config.ParseLocal(strings.Fields("--forward-port 7379 --sentinel-port 26379 --follower-mode forward --follower-role replica"), nil)
	if err != nil {
		t.Fatal(err)
	}
	c, _, err := config.ParseInvocation(config.Invocation{Args: (&localNode{Config: l.Node(2)}).arguments()})
	if err != nil {
		t.Fatal(err)
	}
	got := []string{c.ForwardAddr, c.SentinelAddr, c.FollowerMode, c.FollowerRole}
	if want := []string{"127.0.0.1:7380", "127.0.0.1:26380", "forward", "replica"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
