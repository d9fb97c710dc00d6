// Package histories is a seeded drill of a cluster's life across promotions, failbacks, recoveries and restores, with
// real processes. Each seed draws a layout and a sequence of steps, and no node's flags ever change. After each step
// the drill checks that:
//
//   - only the current cluster acknowledges writes;
//   - all its nodes have the data, settings and users that the drill expects;
//   - a restore to a random earlier time yields what clients saw at that time.
//
// raftkv recover is for a quorum that is permanently lost, so the drill destroys the disks of that quorum.
//
// A second drill rolls back the data directories of any subset of the voters and learners. If a majority of the voters
// continues from its copies, every other node must report where its history parts from theirs, and serve nothing.
//
// RAFTKV_HISTORY_SEEDS is the number of seeds, and RAFTKV_HISTORY_SEED the first.
package histories
