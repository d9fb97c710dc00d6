package check

func pipelineCases() []delivery {
	sent := func(op Op) Op { return during(0, 1, Pipelines, op) }
	add := func(token string, length int64) Op {
		return sent(Op{Kind: Append, Key: "k", Arg: token, Result: IntValue(length)})
	}
	get := func(value string) Op { return sent(Op{Kind: Get, Key: "k", Result: TextValue(value)}) }
	del := func(n int64) Op { return sent(Op{Kind: Del, Keys: []string{"k", "l"}, Result: IntValue(n)}) }
	final := func(value string) Op { return get(value).with(func(o *Op) { o.Client = 7 }) }
	a, lost, refused := add("a", 1), add("a", 0).with(unknown), add("a", 0).with(func(o *Op) { o.Outcome = Failed })
	return []delivery{
		{"in order", "", []Op{a, get("a"), add("b", 2), del(1), get(""), sent(Op{Kind: Set, Key: "k", Arg: "c"}), final("c")}, nil, nil},
		{"swapped", "out of order", []Op{add("a", 2), add("b", 1)}, nil, nil},
		{"a read overtakes", "out of order", []Op{a, get("")}, nil, nil},
		{"applied twice", "out of order", []Op{a, final("aa")}, nil, nil},
		{"a refused write", "out of order", []Op{refused, get("a")}, nil, nil},
		{"a wrong count", "out of order", []Op{a, del(2)}, nil, nil},
		{"one anomaly causes no others", "out of order", []Op{
			sent(Op{Kind: Set, Key: "l", Arg: "x"}), add("a", 2), del(2), sent(Op{Kind: Get, Key: "l"}),
		}, nil, nil},
		{"an unknown write in its place", "", []Op{lost, add("b", 2), final("ab")}, nil, nil},
		{"an unknown write after the end", "", []Op{lost, final(""), final("a")}, nil, nil},
		{"an unknown write comes late", "out of order", []Op{lost, add("b", 1), final("ba")}, nil, nil},
	}
}

func censusCases() []delivery {
	read := func(kind Kind, result Value) []Op {
		return []Op{during(0, 1, Census, Op{Kind: kind, Keys: []string{"a", "b"}, Result: result})}
	}
	return []delivery{
		{"a scan repeats a key", "", read(Scan, ListValue("b", "a", "b")), nil, nil},
		{"a scan misses a key", "wrong keys", read(Scan, ListValue("b", "b")), nil, nil},
		{"KEYS repeats a key", "wrong keys", read(AllKeys, ListValue("b", "a", "b")), nil, nil},
		{"the right count", "", read(DBSize, IntValue(2)), nil, nil},
		{"a slot counts twice", "miscounted", read(DBSize, IntValue(3)), nil, nil},
	}
}
