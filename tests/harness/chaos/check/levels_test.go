package check

import "time"

// grow appends a token to the key k during [from, to] ms.
func grow(from, to int64, token string) Op {
	return during(from, to, Levels, Op{Kind: Append, Key: "k", Arg: token, Client: 1})
}

// local returns a local read of key k with the given time and reported age, in ms.
func local(at, age int64, value string) Op {
	return during(at, at+1, Levels, Op{Kind: Local, Key: "k", Age: time.Duration(age) * time.Millisecond, Result: TextValue(value), Client: 2})
}

// bounded is like local, with a bound of 100 ms.
func bounded(at, age int64, value string) Op {
	return local(at, age, value).with(func(o *Op) { o.Kind, o.TTL = Bounded, 100*time.Millisecond })
}

func levelCases() []delivery {
	a, b := grow(0, 1, "a"), grow(100, 101, "b")
	linearizable := func(o *Op) { o.Kind = Get }
	writer := func(o *Op) { o.Client = 1 }
	stranger := func(o *Op) { o.Client = 3 }
	elsewhere := func(o *Op) { o.Key = "other" }
	c := grow(200, 201, "c").with(elsewhere)
	return []delivery{
		{"linearizable", "", []Op{a, b, local(101, 0, "a").with(linearizable), local(103, 0, "ab").with(linearizable)}, nil, nil},
		{"linearizable but old", "stale", []Op{a, b, local(102, 0, "a").with(linearizable)}, nil, nil},
		{"within the bound", "", []Op{a, b, bounded(201, 100, "a"), bounded(300, 0, "ab")}, nil, nil},
		{"beyond the bound", "beyond its bound", []Op{a, b, bounded(202, 100, "a")}, nil, nil},
		{"a later write does not hide it", "beyond its bound", []Op{a, b, bounded(150, 100, "")}, nil, nil},
		{"a write that is not acknowledged may be missing", "", []Op{a, b.with(unknown), bounded(900, 0, "a")}, nil, nil},
		{"bounded, and older than told", "older than told", []Op{a, b, bounded(150, 48, "a")}, nil, nil},
		{"told to be beyond the bound", "age beyond the bound", []Op{a, bounded(150, 101, "a")}, nil, nil},
		{"bounded without an age", "age beyond the bound", []Op{a, bounded(150, -1, "a")}, nil, nil},
		{"local may be very old", "", []Op{a, b, local(9000, -1, ""), local(9101, 9000, "a")}, Final{"k": TextValue("ab")}, nil},
		{"local, and older than told", "older than told", []Op{a, b, local(9102, 9000, "a")}, nil, nil},
		{"nobody wrote it", "phantom", []Op{a, local(50, -1, "ax")}, nil, nil},
		{"written to another key", "phantom", []Op{a, c, local(300, -1, "ac")}, nil, nil},
		{"written later", "phantom", []Op{a, b, local(50, -1, "ab")}, nil, nil},
		{"refused", "refused write", []Op{a, b.with(failed), local(150, -1, "ab")}, nil, nil},
		{"unknown, and done", "", []Op{a, b.with(unknown), local(150, -1, "ab")}, Final{"k": TextValue("ab")}, nil},
		{"unknown, and gone again", "never committed", []Op{a, b.with(unknown), local(150, -1, "ab")}, Final{"k": TextValue("a")}, nil},
		{"in another order", "never committed", []Op{a, b, local(150, -1, "ba")}, Final{"k": TextValue("ab")}, nil},
		{"its own write", "own write missing", []Op{a, b, local(150, -1, "a").with(writer)}, nil, nil},
		{"less than before", "back in time", []Op{a, b, local(150, -1, "ab"), local(160, -1, "a")}, nil, nil},
		{"less than another connection", "", []Op{a, b, local(150, -1, "ab"), local(160, -1, "a").with(stranger)}, nil, nil},
		{"older than another key", "back in time", []Op{a, b, c, local(300, -1, "c").with(elsewhere), local(310, -1, "a")}, nil, nil},
		{"older than its write to another key", "back in time", []Op{a.with(stranger), b.with(stranger), c, local(310, -1, "a").with(writer)}, nil, nil},
		{"older than an age that was told", "back in time", []Op{a, b, local(150, 10, "").with(elsewhere), local(160, -1, "a")}, nil, nil},
	}
}
