// Package programs runs unmodified Redis applications against RaftKV: job queues, caches, rate
// limiters and a real-time framework. `make deps` installs them, and testdata holds the application
// code.
package programs
