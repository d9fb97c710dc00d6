// Package tier scales a test's workload to the tier that runs it. It does not select tests: build
// tags do that.
//
//	(no tag)      make test          needs only Go, and runs as any user
//	integration   make integration   needs what make deps installs, and root
//	nightly       make nightly       takes long; always built together with integration
//	timing        make timing        asserts a limit on wall time, so it needs a quiet machine
package tier

// Size returns full in the nightly tier and short in all others. Use it for the number of rounds,
// seeds or elements of a test, never for what the test accepts.
func Size[T any](short, full T) T {
	if nightly {
		return full
	}
	return short
}

// Sample returns all cases in the nightly tier. In the others it returns the first and every nth
// after it. Use it for costly cases that differ only in their data.
func Sample[T any](n int, cases []T) []T {
	var sample []T
	for i := 0; i < len(cases); i += Size(n, 1) {
		sample = append(sample, cases[i])
	}
	return sample
}
