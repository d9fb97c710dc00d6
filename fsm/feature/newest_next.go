//go:build nextversion

package feature

// Newest is one higher under the nextversion build tag, which upgrade tests use to build a
// future release.
const Newest = 17
