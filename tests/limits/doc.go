// Package limits exercises every limit of a node while a bystander client runs. It measures the
// bystander's latency and the node's memory, and checks that leadership does not change. Sizes are
// small by default; RAFTKV_LIMITS=full selects large sizes.
//
// The tests require the integration build tag. Wall-time limits are enforced only with large sizes
// and under the timing tag.
package limits
