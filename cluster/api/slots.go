package api

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/shard"
)

// MovedError means that a command had no effect, because another group owns its slot.
type MovedError struct {
	Slot   int
	Group  string
	Leader shard.Node // the group's last known leader
}

func (e *MovedError) Error() string {
	return fmt.Sprintf("slot %d belongs to group %s", e.Slot, e.Group)
}

// SlotDownError means that a command had no effect, because this node knows no group that serves its
// slot now. It wraps ErrNoLeader.
type SlotDownError struct{ Reason string }

func (e *SlotDownError) Error() string { return e.Reason }

func (e *SlotDownError) Unwrap() error { return ErrNoLeader }
