package backlog

import "strconv"

// Handover marks where slots left or entered the group. Their keys disappear or appear at that point,
// without effects.
type Handover struct {
	Cause       Cause  // Gave or Took
	Move        uint64 // the same in both groups
	First, Last int    // slots, including both ends
	Group       string // the other group
}

// AddHandover appends a Change that holds h instead of an effect.
func (w *Writer) AddHandover(h Handover) {
	w.Add(&Subject{Cause: h.Cause}, [][]byte{
		[]byte(h.Cause.String()), strconv.AppendUint(nil, h.Move, 10), []byte(strconv.Itoa(h.First)), []byte(strconv.Itoa(h.Last)), []byte(h.Group),
	})
}

// IsHandover reports whether c holds a Handover. Its RESP is then not a command.
func (c *Change) IsHandover() bool { return c.Cause == Gave || c.Cause == Took }

// Handover decodes a Change for which IsHandover is true.
func (c *Change) Handover() Handover {
	args := c.Args(nil)
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(string(args[i]), 10, 64) // written by AddHandover
		return n
	}
	return Handover{c.Cause, number(1), int(number(2)), int(number(3)), string(args[4])}
}
