package check

func publish(from, to int64, token string) Op {
	return during(from, to, Messages, Op{Kind: Publish, Key: "news:x", Arg: token})
}

// listen returns a subscription that was confirmed after 1 ms.
func listen(from, to int64, tokens ...string) Op {
	op := during(from, to, Messages, Op{Kind: Listen, Keys: []string{"news:x"}, Result: Value{List: tokens}})
	op.Ready = op.Call + 1e6
	return op
}

func messageCases() []delivery {
	var (
		a, b  = publish(10, 11, "a"), publish(12, 13, "b")
		quiet = []Fault{mark(Quiet, 0, 3000)}
		asked = func(key string) func(*Op) { return func(o *Op) { o.Keys = []string{key} } }
	)
	return []delivery{
		{"all to all", "", []Op{a, b, listen(0, 5000, "a", "b"), listen(0, 5000, "a", "b").with(asked("news:*"))}, nil, quiet},
		{"lost in a fault", "", []Op{a, b, listen(0, 5000, "b")}, nil, nil},
		{"not yet, and no longer", "", []Op{a, b, listen(0, 12, "a"), listen(11, 5000, "b")}, nil, quiet},
		{"at the same time, so in any order", "", []Op{a, publish(10, 11, "b"), listen(0, 5000, "b", "a")}, nil, quiet},
		{"unknown", "", []Op{a.with(unknown), b, listen(0, 5000, "b", "a"), listen(0, 5000, "b")}, nil, quiet},

		{"on its way", "", []Op{a, b, listen(20, 5000, "a", "b")}, nil, nil},

		{"received twice", "received twice", []Op{a, b, listen(0, 5000, "a", "a", "b")}, nil, quiet},
		{"reversed", "reversed", []Op{a, b, listen(0, 5000, "b", "a")}, nil, quiet},
		{"two orders", "different orders", []Op{a, publish(10, 11, "b"), listen(0, 5000, "b", "a"), listen(0, 5000, "a", "b")}, nil, quiet},
		{"from before", "from before", []Op{a, listen(10012, 15000, "a")}, nil, nil},
		{"never published", "phantom", []Op{a, b, listen(0, 5000, "a", "b", "c")}, nil, quiet},
		{"to another channel", "phantom", []Op{a, listen(0, 5000, "a").with(asked("olds:*"))}, nil, quiet},
		{"missed", "missed", []Op{a, b, listen(0, 5000, "b")}, nil, quiet},
	}
}
