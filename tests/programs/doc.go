// Package programs tests with programs that people run on Redis, unchanged: job queues, caches, rate
// limiters and a real-time framework. `make deps` installs them; testdata has what a user would
// write.
package programs
