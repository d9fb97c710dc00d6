// Package programs runs unmodified Redis applications against RaftKV: job queues, caches, rate
// limiters, a real-time framework, frameworks that search, and Java's clients. `make deps` installs
// them, and testdata holds the application code.
package programs
