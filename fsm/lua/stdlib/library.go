// Package stdlib implements the Lua libraries available to Redis scripts, matching Redis 7.2 byte
// for byte. Each function charges the Meter before it does the work.
package stdlib

import "github.com/raftkv/raftkv/fsm/lua"

type function struct {
	name string
	run  lua.Native
}

// library returns a table of functions. The initial size and the insertion order determine the
// table's iteration order, which must match Redis.
func library(m *lua.Meter, size int, functions []function) *lua.Table {
	t := lua.NewTable(m, 0, size)
	for _, f := range functions {
		t.SetString(f.name, lua.NewFunction(f.name, f.run))
	}
	return t
}

const (
	stringSize = 64   // memory overhead of a string
	stackSize  = 8000 // Lua stack limit of a C function
)

// buffer is a metered byte buffer.
type buffer struct {
	meter *lua.Meter
	bytes []byte
}

// grow reserves n more bytes and charges for writing them.
func (b *buffer) grow(n int) error {
	if need := len(b.bytes) + n; need > cap(b.bytes) {
		size := max(need, 2*cap(b.bytes), 64)
		if err := b.meter.Allocate(size); err != nil {
			return err
		}
		b.bytes = append(make([]byte, 0, size), b.bytes...)
	}
	return b.meter.Step(1 + n/16)
}

// text appends a string.
func (b *buffer) text(s string) error {
	err := b.grow(len(s))
	if err == nil {
		b.bytes = append(b.bytes, s...)
	}
	return err
}

// result returns the contents as a Lua string.
func (b *buffer) result() (lua.Value, error) {
	return b.meter.String(string(b.bytes))
}
