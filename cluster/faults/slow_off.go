//go:build (!slowdisk && !faults) || !linux

package faults

import "github.com/hashicorp/raft"

// SlowDisk is a no-op without the slowdisk build tag.
func SlowDisk() {}

// LimitRate is a no-op without the slowdisk build tag.
func LimitRate([]*raft.Log) {}
