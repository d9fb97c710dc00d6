// Package memory runs clusters under hard memory limits, with each node in a cgroup of its own.
//
// Most tests run in parallel. The nightly ones that load several nodes with large entries do not.
//
// The tests require the integration build tag. Without permission to create memory cgroups below the
// test's own, they use GOMEMLIMIT, which the kernel does not enforce. RAFTKV_TEST_DATA_MB sets the
// size of the data in TestSeventyPercent, and RAFTKV_TEST_LIMIT_MB the limit in TestShapes. Either
// makes cgroups mandatory; see make long NAME=memory.
package memory
