// Package sharding tests clusters of several groups end to end, with real processes. Its tests run in parallel and must
// pass on a busy machine. Most are scenarios that share a cluster; see proc.RunScenarios. None is in the quick tier, in
// which package cluster/shard/groups simulates the moves.
package sharding
