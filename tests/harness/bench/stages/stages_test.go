//go:build linux

package stages

import (
	"slices"
	"testing"
	"time"
)

func TestAttribute(t *testing.T) {
	const stacks = `
	ffffffff81234567 memcpy
	ffffffff81234567 io_wq_worker
	ffffffff81234567 ret_from_fork_asm


	  4a1b2c runtime.memmove
	  9a1b2c github.com/hashicorp/raft.(*Raft).runFSM.func1
	  9a1b2c github.com/hashicorp/raft.(*Raft).runFSM


	  9a1b2c github.com/hashicorp/raft.(*Raft).heartbeat
	  9a1b2c github.com/hashicorp/raft.(*Raft).replicate.func1


	  9a1b2c github.com/hashicorp/raft.(*Raft).runFSM

`
	if got, want := attribute(stacks), []time.Duration{0, 0, period, 0, 2 * period, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
