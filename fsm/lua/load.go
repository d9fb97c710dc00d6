package lua

import "strings"

// loadCost is what the compiler takes for each byte of a source: bytes, and steps by a quarter.
const loadCost = 40

func loadString(c *Call) error {
	source, name := c.String(1), ""
	if c.Arg(2).IsNil() {
		name = source
	} else {
		name = c.String(2)
	}
	if c.err != nil {
		return c.err
	}
	return c.compile(name, source)
}

// load compiles what a function returns piece by piece.
func load(c *Call) error {
	f, name := c.Arg(1), "=(load)"
	if f.Function() == nil {
		c.wrongType(1, "function")
	}
	if !c.Arg(2).IsNil() {
		name = c.String(2)
	}
	if c.err != nil {
		return c.err
	}
	var source strings.Builder
	for {
		results, err := c.Call(f)
		if err != nil {
			return c.refuse(err)
		}
		if len(results) == 0 || results[0].IsNil() {
			break
		}
		piece, ok := results[0].ToString()
		if !ok {
			return c.refuse(c.Errorf("reader function must return a string"))
		}
		if piece == "" {
			break
		}
		if err := c.Allocate(2 * len(piece)); err != nil {
			return err
		}
		source.WriteString(piece)
	}
	return c.compile(name, source.String())
}

// refuse returns nil and the error, unless that is a Limit.
func (c *Call) refuse(err error) error {
	e, ok := err.(*Error)
	if !ok {
		return err
	}
	c.Push(Value{})
	c.Push(e.Value)
	return nil
}

func (c *Call) compile(name, source string) error {
	if err := c.Step(100 + len(name)/16 + len(source)*loadCost/4); err != nil {
		return err
	}
	if err := c.Allocate(functionSize + len(name) + len(source)*loadCost); err != nil {
		return err
	}
	p, err := Compile(name, []byte(source))
	if err != nil {
		return c.refuse(c.Fail(err.Error()))
	}
	p.load()
	c.Push(Value{ref: &newClosure(p).self})
	return nil
}

// kilobytes is the memory that the run has taken, as collectgarbage tells it. There is no other
// measure that is the same on all replicas.
func (c *Call) kilobytes() float64 {
	return float64(c.paid-c.bytes+emptyState) / 1024
}

// emptyState is what Redis says of a script that has done nothing yet, or nearly so.
const emptyState = 40 << 10

func gcInfo(c *Call) error {
	c.Push(NumberOf(float64(int(c.kilobytes()))))
	return nil
}

// collectGarbage answers as if the collector had just run. It can't be controlled.
func collectGarbage(c *Call) error {
	option := "collect"
	if !c.Arg(1).IsNil() {
		option = c.String(1)
	}
	if c.OptInt(2, 0); c.err != nil {
		return c.err
	}
	switch option {
	case "collect", "stop", "restart":
		c.Push(NumberOf(0))
	case "count":
		c.Push(NumberOf(c.kilobytes()))
	case "step":
		c.Push(False)
	case "setpause", "setstepmul":
		c.Push(NumberOf(200))
	default:
		return c.WrongArg(1, "invalid option '"+option+"'")
	}
	return nil
}
