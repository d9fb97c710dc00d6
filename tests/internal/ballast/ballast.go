// Package ballast writes and checks values that are large enough to go cold: strings, hashes, and a long list and stream.
// Their contents follow from the number of steps so far, so no history is needed. It knows nothing about faults or nodes.
package ballast

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
)

const (
	texts, hashes, fields = 48, 8, 4
	// Each step adds batch elements to the list and the stream, which keep those of the last window steps. Both then
	// exceed the largest value that goes cold as a whole.
	batch, window, elementSize = 8, 160, 1000
)

// step does nothing unless it is the next one, so it may be repeated, or arrive late.
var step = fmt.Sprintf(`
local n = tonumber(ARGV[1])
if tonumber(redis.call('GET', KEYS[1]) or 0) ~= n - 1 then return 0 end
redis.call('SET', KEYS[2], ARGV[2])
redis.call('HSET', KEYS[3], ARGV[3], ARGV[4])
redis.call('RPUSH', KEYS[4], unpack(ARGV, 5))
redis.call('LTRIM', KEYS[4], -%d, -1)
for i = 5, #ARGV do redis.call('XADD', KEYS[5], 'MAXLEN', %[1]d, n .. '-' .. (i - 5), 'v', ARGV[i]) end
redis.call('SET', KEYS[1], n)
return 1`, batch*window)

// An Asker runs a command.
type Asker = func(args ...any) (any, error)

// ErrWrong is part of the errors that report a wrong reply rather than a failed request.
var ErrWrong = errors.New("wrong ballast")

// A Ballast is the client that owns the keys. It is not safe for concurrent use.
type Ballast struct {
	// Prefix starts the name of each key. It must have a hash tag.
	Prefix string

	acked   int
	inDoubt bool // the next step was sent
}

// Steps returns the number of acknowledged steps.
func (b *Ballast) Steps() int { return b.acked }

// Full reports whether the list and the stream have reached their length.
func (b *Ballast) Full() bool { return b.acked >= window }

// Step sends the next step. After an error, the next call repeats it.
func (b *Ballast) Step(ask Asker) error {
	n := b.acked + 1
	args := []any{
		"EVAL", step, 5, b.Prefix + "steps", b.stringKey(n), b.hashKey(n), b.Prefix + "list", b.Prefix + "stream",
		n, stringAt(n), fieldAt(n), fieldValueAt(n),
	}
	for i := range batch {
		args = append(args, element(n, i))
	}
	reply, err := ask(args...)
	if err == nil && reply == int64(0) && !b.inDoubt {
		return fmt.Errorf("%w: step %d is not the next", ErrWrong, n)
	}
	if b.inDoubt = err != nil; err == nil {
		b.acked = n
	}
	return err
}

// Sample checks what a random step in the window has written. It does nothing while a step is in doubt.
func (b *Ballast) Sample(ask Asker) error {
	if b.inDoubt || b.acked == 0 {
		return nil
	}
	return b.checkStep(ask, b.acked-rand.IntN(min(b.acked, window)), b.acked)
}

// Check checks all values. No step may be in flight.
func (b *Ballast) Check(ask Asker) error {
	reply, err := ask("GET", b.Prefix+"steps")
	if err != nil {
		return err
	}
	last, _ := strconv.Atoi(fmt.Sprint(reply)) // compared below
	if last != b.acked && (last != b.acked+1 || !b.inDoubt) {
		return fmt.Errorf("%w: %v steps, of which %d were acknowledged", ErrWrong, reply, b.acked)
	}
	length := int64(min(last, window) * batch)
	err = errors.Join(expect(ask, length, "LLEN", b.Prefix+"list"), expect(ask, length, "XLEN", b.Prefix+"stream"))
	for n := max(last-window, 0) + 1; n <= last && err == nil; n++ {
		err = b.checkStep(ask, n, last)
	}
	return err
}

// checkStep checks what remains of step n after the step last.
func (b *Ballast) checkStep(ask Asker, n, last int) error {
	var elements, entries []any
	for i := range batch {
		elements, entries = append(elements, element(n, i)), append(entries, []any{fmt.Sprint(n, "-", i), []any{"v", element(n, i)}})
	}
	at := (n - last - 1) * batch
	err := expect(ask, elements, "LRANGE", b.Prefix+"list", at, at+batch-1)
	if err == nil {
		err = expect(ask, entries, "XRANGE", b.Prefix+"stream", n, n)
	}
	if err == nil && last-n < texts {
		err = expect(ask, stringAt(n), "GET", b.stringKey(n))
	}
	if err == nil && last-n < hashes*fields {
		err = expect(ask, fieldValueAt(n), "HGET", b.hashKey(n), fieldAt(n))
	}
	return err
}

func expect(ask Asker, want any, args ...any) error {
	got, err := ask(args...)
	if err == nil && !equal(got, want) {
		return fmt.Errorf("%w: %v returned %.100q, want %.100q", ErrWrong, args, fmt.Sprint(got), fmt.Sprint(want))
	}
	return err
}

func equal(a, b any) bool {
	if list, is := a.([]any); is {
		other, _ := b.([]any)
		return slices.EqualFunc(list, other, equal)
	}
	return a == b
}

func (b *Ballast) stringKey(n int) string { return fmt.Sprint(b.Prefix, "string", n%texts) }
func (b *Ballast) hashKey(n int) string   { return fmt.Sprint(b.Prefix, "hash", n%hashes) }

func fieldAt(n int) int         { return n / hashes % fields }
func stringAt(n int) string     { return text(n, batch, 128<<(n%7)) }
func fieldValueAt(n int) string { return text(n, batch+1, 40<<(n%hashes)) }
func element(n, i int) string   { return text(n, i, elementSize) }

// text returns the ith value of step n.
func text(n, i, size int) string {
	b, random := fmt.Appendf(nil, "%d.%d:", n, i), rand.NewPCG(uint64(n), uint64(i))
	for len(b) < size {
		b = strconv.AppendUint(b, random.Uint64(), 36)
	}
	return string(b[:size])
}
