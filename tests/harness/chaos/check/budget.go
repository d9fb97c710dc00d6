package check

// OpsPerKey says after how many operations clients should change to a fresh key, so that each
// key gets its verdict well within 10 s. The time for checking grows exponentially with the
// number of operations that overlap, and of those with an unknown outcome. So it depends on
// how many clients use a key at a time, and on the share of their operations that end unknown
// (0.05 is 5 %). The figures were measured with clients that hardly pause between operations:
// ten unknown operations on a key take up to half a second, and fifteen may take more than
// five.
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
