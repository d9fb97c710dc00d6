//go:build !faults

package faults

import "github.com/hashicorp/raft"

// Log returns s unchanged.
func Log(s raft.LogStore) raft.LogStore { return s }
