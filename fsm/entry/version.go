//go:build !nextversion

package entry

// Version is the newest cluster version that this program knows, and so the newest
// version of a batch that it can write and read. It stands for format and behaviour: a
// change of either needs a new number. fsm/system lists what each version brought.
const Version = 8
