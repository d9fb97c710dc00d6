package request

// However short an argument is, it takes about 64 bytes while its command runs: a slice header in the session,
// another in the state machine, and its position as a key or its parsed value. The budget allows for four copies
// of what it counts, so an argument counts as a quarter of that.
const (
	argCharge     = 16
	unchargedArgs = 16 * 1024 // per pipeline; they take about 1 MiB
)

// ArgsCharge returns what n arguments that are in memory together count against a LargeCommandMemory.
func ArgsCharge(n int) int64 { return int64(max(n-unchargedArgs, 0)) * argCharge }

// reserveArgs is called when the arguments of f, added to the earlier ones of its pipeline, exceed the limit. It returns
// a higher limit if the budget has memory to spare. Otherwise the pipeline ends with f, which waits for its memory, or
// is discarded if the node lacks it.
func (r *Reader) reserveArgs(f *Frame, earlier, limit int) int {
	buffer, args := r.bufferCharge(), earlier+f.Argc
	switch {
	case r.reservation.GrowIfSpare(r.client(), buffer+ArgsCharge(args+unchargedArgs)):
		r.large, limit = true, args+unchargedArgs
	case f.Argc <= unchargedArgs:
	case r.await(buffer+ArgsCharge(max(f.Argc, earlier)), 0):
		// Wait for the larger of the two charges and not for their sum, so that the earlier commands of the pipeline
		// cannot cause f to be discarded.
		r.large = true
	default:
		*f = Frame{NoMemory: true, Oversized: r.reservation.Oversized()}
	}
	return limit
}

// KeepArgs reduces the charge for the arguments of the last Next to n of them. The others are no longer in memory, or
// the caller charges them itself.
func (r *Reader) KeepArgs(n int) {
	if r.large && r.reservation.Resize(r.bufferCharge()+ArgsCharge(n)) {
		r.reservation.Pin()
	}
}

func (r *Reader) bufferCharge() int64 { return int64(max(0, cap(r.buf)-maxRetainedBuffer)) }
