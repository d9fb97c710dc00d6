package lua

import "strings"

// loadCost is the number of bytes of memory charged per byte of compiled source. Each source byte
// also costs loadCost/4 steps.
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

// load compiles the chunks returned by a reader function.
func load(c *Call) error {
	f, name := c.Arg(1), "=(load)"
	if f.Function() == nil {
		c.TypeError(1, "function")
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
			return c.loadFailed(err)
		}
		if len(results) == 0 || results[0].IsNil() {
			break
		}
		chunk, ok := results[0].ToString()
		if !ok {
			return c.loadFailed(c.Errorf("reader function must return a string"))
		}
		if chunk == "" {
			break
		}
		if err := c.Allocate(2 * len(chunk)); err != nil {
			return err
		}
		source.WriteString(chunk)
	}
	return c.compile(name, source.String())
}

// loadFailed pushes nil and the error value. A LimitError is returned instead.
func (c *Call) loadFailed(err error) error {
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
	text := []byte(source)
	if peak, _ := CompileMemory(text); c.CheckParser(peak) != nil {
		return ErrHeap
	}
	p, err := Compile(name, text)
	if err != nil {
		return c.loadFailed(c.Fail(err.Error()))
	}
	p.load()
	c.Push(Value{ref: &newClosure(p).self})
	return nil
}

// kilobytes returns the total memory allocated by the run, for collectgarbage to report. No other
// measure of memory is the same on all replicas.
func (c *Call) kilobytes() float64 {
	return float64(c.granted-c.bytes+initialMemory) / 1024
}

// initialMemory approximates the memory use in bytes that Redis reports at the start of a script.
const initialMemory = 40 << 10

func gcInfo(c *Call) error {
	c.Push(NumberOf(float64(int(c.kilobytes()))))
	return nil
}

// collectGarbage is a stub that replies as if a collection had just finished.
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
		return c.ArgError(1, "invalid option '"+option+"'")
	}
	return nil
}
