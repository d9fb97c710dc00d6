package cmdtest

import (
	"math/rand/v2"
	"strconv"
)

// A Generator draws the arguments of random commands.
type Generator struct{ *rand.Rand }

// NewGenerator returns a Generator whose sequence depends only on the seeds.
func NewGenerator(seed1, seed2 uint64) Generator {
	return Generator{rand.New(rand.NewPCG(seed1, seed2))}
}

// Pick returns one of its arguments.
func (g Generator) Pick(from ...string) string { return from[g.IntN(len(from))] }

// Integer returns a small integer, or less often an extreme or malformed one.
func (g Generator) Integer() string {
	if g.IntN(3) > 0 {
		return strconv.Itoa(g.IntN(40) - 20)
	}
	return g.Pick("9223372036854775807", "-9223372036854775808", "9223372036854775808", "-0", "+1", "01", " 1", "", "abc", "4294967296", "1.5")
}

// With appends up to two of the options to args.
func (g Generator) With(args []string, options ...string) []string {
	for range g.IntN(3) {
		args = append(args, g.Pick(options...))
	}
	return args
}

// Some calls the function one between 1 and 7 times, and appends the results to args.
func (g Generator) Some(args []string, one func() string) []string {
	for range 1 + g.IntN(4)*g.IntN(3) {
		args = append(args, one())
	}
	return args
}
