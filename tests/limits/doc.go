// Package limits tests every limit of a node while another client works. It measures how long
// that client waits and how much memory the node takes, and checks that the same node stays
// the leader. The sizes are small, so that the tests are short. RAFTKV_LIMITS=full makes them
// large.
//
// The tests need the build tag integration. Limits on wall time are enforced only with the large
// sizes and by the tests with the tag timing.
package limits
