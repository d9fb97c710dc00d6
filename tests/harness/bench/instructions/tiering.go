//go:build linux

package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// tieringBudget has room for the keys of all workloads.
	tieringBudget = 64 << 20
	coldKeys      = 4
)

// addColdKeys leaves some cold keys beside the workloads' keys, because a node without any skips most checks for them.
func (n *node) addColdKeys(ctx context.Context) error {
	const size = 512 << 10
	value, del := load.Keyspace{Size: size}.Value(), []any{"DEL"}
	for i := range tieringBudget/size + coldKeys {
		key := "cold:" + strconv.Itoa(i)
		if _, err := peers.Do(ctx, n.addr, "SET", key, value); err != nil {
			return err
		}
		if i >= coldKeys {
			del = append(del, key)
		}
	}
	err := proc.Poll(stepTimeout, func() error { return n.checkColdKeys(ctx, tieringBudget/size/4, tieringBudget/size) })
	if err == nil {
		_, err = peers.Do(ctx, n.addr, del...)
	}
	return err
}

// checkColdKeys returns an error unless the number of cold keys is in a range.
func (n *node) checkColdKeys(ctx context.Context, low, high int64) error {
	var use proc.ColdUse
	info, err := peers.Do(ctx, n.addr, "INFO", "memory")
	if use.Add(info); err == nil && (use.Keys < low || use.Keys > high) {
		err = fmt.Errorf("%d keys are cold, want %d to %d", use.Keys, low, high)
	}
	return err
}
