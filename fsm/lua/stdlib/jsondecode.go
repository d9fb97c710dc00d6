package stdlib

import "github.com/raftkv/raftkv/fsm/lua"

func (s *jsonSettings) decode(c *lua.Call) error {
	if c.Len() != 1 {
		return c.ArgError(1, "expected 1 argument")
	}
	text := c.String(1)
	if err := c.Err(); err != nil {
		return err
	}
	if len(text) >= 2 && (text[0] == 0 || text[1] == 0) {
		return c.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	if err := c.Step(len(text) / 4); err != nil {
		return err
	}
	d := jsonDecoder{call: c, maxDepth: int(s.decodeDepth), markArrays: s.markArrays == 1}
	d.jsonScanner = jsonScanner{text: text, strict: s.decodeInvalid == 0, scratch: buffer{meter: c.Meter}}
	if err := d.next(); err != nil {
		return err
	}
	v, err := d.value(1)
	if err != nil {
		return err
	}
	if err := d.next(); err != nil {
		return err
	}
	if d.token.kind != jsonEnd {
		return d.unexpected("the end")
	}
	c.Push(v)
	return nil
}

// jsonDecoder converts JSON to Lua values.
type jsonDecoder struct {
	jsonScanner
	call            *lua.Call
	depth, maxDepth int
	markArrays      bool
}

// unexpected returns the error for an unexpected token.
func (d *jsonDecoder) unexpected(want string) error {
	found := d.token.message
	if d.token.kind != jsonError {
		found = jsonKinds[d.token.kind]
	}
	return d.call.Errorf("Expected %s but found %s at character %d", want, found, d.token.at+1)
}

// value parses the value at the current token. stack is the depth that the Lua stack would have at
// this point in Redis, which limits nesting.
func (d *jsonDecoder) value(stack int) (lua.Value, error) {
	switch d.token.kind {
	case jsonString:
		return d.token.text, nil
	case jsonNumber:
		return lua.NumberOf(d.token.number), nil
	case jsonBoolean:
		return lua.BooleanOf(d.token.number != 0), nil
	case jsonNull:
		return lua.Null, nil
	case jsonObject, jsonArray:
		slots := 2
		if d.token.kind == jsonObject {
			slots = 3
		}
		if d.depth++; d.depth > d.maxDepth || stack+slots > stackSize {
			return lua.Value{}, d.call.Errorf("Found too many nested data structures (%d) at character %d", d.depth, d.at)
		}
		t := lua.NewTable(d.call.Meter, 0, 0)
		if d.markArrays && d.token.kind == jsonArray {
			t.Meta = lua.NewTable(d.call.Meter, 0, 1)
			t.Meta.Set(arrayMark, lua.BooleanOf(true))
			t.Meta.ReadOnly = true
		}
		err := d.fill(t, d.token.kind, stack+slots-1)
		d.depth--
		return lua.TableOf(t), err
	}
	return lua.Value{}, d.unexpected("value")
}

// fill parses the contents of an object or array into t.
func (d *jsonDecoder) fill(t *lua.Table, kind jsonKind, stack int) error {
	end, want := jsonArrayEnd, "comma or array end"
	if kind == jsonObject {
		end, want = jsonObjectEnd, "comma or object end"
	}
	if err := d.next(); err != nil || d.token.kind == end {
		return err
	}
	for i := 1; ; i++ {
		key := lua.NumberOf(float64(i))
		if kind == jsonObject {
			var err error
			if key, err = d.key(); err != nil {
				return err
			}
		}
		v, err := d.value(stack)
		if err != nil {
			return err
		}
		t.Set(key, v)
		if err := d.next(); err != nil || d.token.kind == end {
			return err
		}
		if d.token.kind != jsonComma {
			return d.unexpected(want)
		}
		if err := d.next(); err != nil {
			return err
		}
	}
}

// key parses an object key and the colon after it.
func (d *jsonDecoder) key() (lua.Value, error) {
	if d.token.kind != jsonString {
		return lua.Value{}, d.unexpected("object key string")
	}
	key := d.token.text
	if err := d.next(); err != nil {
		return lua.Value{}, err
	}
	if d.token.kind != jsonColon {
		return lua.Value{}, d.unexpected("colon")
	}
	return key, d.next()
}
