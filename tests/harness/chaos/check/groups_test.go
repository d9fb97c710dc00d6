package check

func add(from, to int64, id, token string) Op {
	return during(from, to, Groups, Op{Kind: Add, Key: "s", Arg: token, Result: TextValue(id)})
}

// entries returns a reply from stream s, given alternating IDs and tokens.
func entries(texts ...string) Value {
	if len(texts) == 0 {
		return NilValue()
	}
	list := []string{}
	for ; len(texts) > 0; texts = texts[2:] {
		list = append(list, "s", texts[0], texts[1])
	}
	return Value{List: list}
}

func deliver(from, to int64, texts ...string) Op {
	return during(from, to, Groups, Op{Kind: Deliver, Keys: []string{"s"}, Result: entries(texts...)})
}

// claim claims entries that have been idle for 10 s.
func claim(from, to int64, texts ...string) Op {
	return during(from, to, Groups, Op{Kind: Claim, Key: "s", Result: entries(texts...)}).with(expires(10000))
}

func ack(from, to int64, id string, n int64) Op {
	return during(from, to, Groups, Op{Kind: Ack, Key: "s", Arg: id, Result: IntValue(n)})
}

// readOn reads what comes after an ID.
func readOn(from, to int64, after string, texts ...string) Op {
	return during(from, to, Groups, Op{Kind: Tail, Key: "s", Arg: after, Result: entries(texts...)})
}

func groupCases() []delivery {
	var (
		a, b   = add(0, 1, "1-0", "a"), add(2, 3, "2-0", "b")
		both   = []string{"entry 1-0 a", "entry 2-0 b"}
		state  = func(texts ...string) Final { return Final{"s": Value{List: append(both, texts...)}} }
		all    = state("last 2-0")
		ackedB = ack(8, 9, "2-0", 1)
	)
	return []delivery{
		{"delivered and acknowledged", "", []Op{a, b, deliver(4, 5, "1-0", "a", "2-0", "b"), ack(6, 7, "1-0", 1), ackedB, deliver(10, 11)}, all, nil},
		{"pending, and not delivered", "", []Op{a, b, deliver(4, 5, "1-0", "a")}, state("last 1-0", "pending 1-0"), nil},
		{"taken over", "", []Op{a, b, deliver(4, 5, "1-0", "a", "2-0", "b"), claim(12000, 12001, "1-0", "a"), ack(12002, 12003, "1-0", 1), ackedB}, all, nil},
		{"an unknown worker's", "", []Op{a, b, deliver(4, 5).with(unknown), claim(6, 7, "1-0", "a"), ack(8, 9, "1-0", 1)}, state("last 2-0", "pending 2-0"), nil},
		{"acknowledged by an unknown call", "", []Op{a, b, deliver(4, 5, "1-0", "a", "2-0", "b"), ack(6, 7, "1-0", 1).with(unknown), ackedB}, all, nil},
		{"an unknown entry that is there", "", []Op{a.with(unknown), b, deliver(4, 5, "1-0", "a", "2-0", "b")}, state("last 2-0", "pending 1-0", "pending 2-0"), nil},

		{"read without the group", "", []Op{a, b, readOn(4, 5, "0", "1-0", "a"), readOn(6, 7, "1-0", "2-0", "b"), readOn(8, 9, "2-0")}, state("last 0-1"), nil},
		{"entry left out", "gap", []Op{a, b, readOn(4, 5, "0", "2-0", "b")}, state("last 0-1"), nil},
		{"entry repeated", "gap", []Op{a, b, readOn(4, 5, "1-0", "1-0", "a")}, state("last 0-1"), nil},
		{"entry that is not there", "gap", []Op{a, readOn(4, 5, "1-0", "2-0", "b")}, nil, nil},
		{"nothing without the group, though it is there", "not empty", []Op{a, readOn(4, 5, "0")}, nil, nil},

		{"entry lost", "lost", []Op{a, b}, Final{"s": ListValue("entry 2-0 b", "last 0-1")}, nil},
		{"same ID", "same ID", []Op{a, add(2, 3, "1-0", "b")}, nil, nil},
		{"added twice", "added twice", []Op{a.with(unknown), deliver(4, 5, "1-0", "a"), deliver(6, 7, "2-0", "a")}, nil, nil},
		{"nobody's entry", "phantom", []Op{a, deliver(4, 5, "1-0", "a", "2-0", "b")}, nil, nil},
		{"another's text", "changed", []Op{a, b.with(unknown), deliver(4, 5, "1-0", "b")}, nil, nil},
		{"IDs against time", "out of order", []Op{add(0, 1, "2-0", "b"), add(2, 3, "1-0", "a")}, nil, nil},
		{"delivered against order", "out of order", []Op{a, b, deliver(4, 5, "2-0", "b"), deliver(6, 7, "1-0", "a")}, nil, nil},
		{"delivered twice", "delivered twice", []Op{a, deliver(4, 9, "1-0", "a"), deliver(5, 9, "1-0", "a")}, nil, nil},
		{"acknowledged twice", "acknowledged twice", []Op{a, deliver(4, 5, "1-0", "a"), ack(6, 7, "1-0", 1), ack(8, 9, "1-0", 1)}, nil, nil},
		{"taken over after its end", "delivered after its end", []Op{a, deliver(4, 5, "1-0", "a"), ack(6, 7, "1-0", 1), claim(12000, 12001, "1-0", "a")}, nil, nil},
		{"taken over too early", "claimed too early", []Op{a, deliver(4, 5, "1-0", "a"), claim(9000, 9001, "1-0", "a")}, nil, nil},
		{"acknowledged and pending", "pending", []Op{a, b, deliver(4, 5, "1-0", "a", "2-0", "b"), ackedB}, state("last 2-0", "pending 1-0", "pending 2-0"), nil},
		{"delivery forgotten", "forgotten", []Op{a, b, deliver(4, 5, "1-0", "a"), deliver(6, 7, "2-0", "b")}, state("last 1-0", "pending 1-0"), nil},
		{"neither acknowledged nor pending", "dropped", []Op{a, b, deliver(4, 5, "1-0", "a", "2-0", "b"), ackedB}, all, nil},
		{"nothing, though it is there", "not empty", []Op{a, deliver(4, 5), deliver(6, 7, "1-0", "a")}, nil, nil},
		{"not woken", "slept", []Op{deliver(0, 2001).with(expires(2000)), add(500, 501, "1-0", "a"), deliver(3000, 3001, "1-0", "a")}, nil, nil},
	}
}
