package check

// OpsPerKey returns the number of operations after which clients should move to a fresh key, so
// that each key can be checked well within 10 s.
//
// Checking time is exponential in the number of concurrent operations and of unknown outcomes, so
// the result depends on the number of clients per key and the fraction of operations that end
// unknown. Measured with clients that barely pause, ten unknown operations on a key take up to half
// a second, and fifteen can take over five seconds.
func OpsPerKey(clients int, unknown float64) int {
	n := 400
	switch {
	case clients > 16:
		n = 40
	case clients > 8:
		n = 60
	case clients > 4:
		n = 300
	}
	if unknown > 0 {
		n = min(n, int(10/unknown))
	}
	return max(n, 40)
}
