package check

func push(from, to int64, list, element string) Op {
	return during(from, to, Queue, Op{Kind: Push, Key: list, Arg: element, Result: IntValue(1)})
}

// pop asks one list; the element "" is the reply nil.
func pop(from, to int64, list, element string) Op {
	op := Op{Kind: Pop, Keys: []string{list}, Result: NilValue()}
	if element != "" {
		op.Result = ListValue(list, element)
	}
	return during(from, to, Queue, op)
}

// move takes an element from a to b.
func move(from, to int64, element string) Op {
	op := Op{Kind: Move, Keys: []string{"a", "b"}, Result: TextValue(element)}
	if element == "" {
		op.Result = NilValue()
	}
	return during(from, to, Queue, op)
}

func lists(a, b []string) Final { return Final{"a": Value{List: a}, "b": Value{List: b}} }

func queueCases() []delivery {
	var (
		none   = lists(nil, nil)
		asleep = []Op{pop(0, 2001, "a", "").with(expires(2000)), push(500, 501, "a", "1"), pop(3000, 3001, "a", "1")}
		one    = push(0, 1, "a", "1")
		two    = push(2, 3, "a", "2")
		left   = pop(10, 20, "a", "").with(broken(Left))
		late   = push(5000, 5001, "a", "9")
		quiet  = []Fault{mark(Quiet, 0, 9000)}
	)
	return []delivery{
		{"taken once each, in order", "", []Op{one, two, pop(4, 5, "a", "1"), pop(6, 7, "a", "2"), pop(8, 9, "a", "")}, none, nil},
		{"taken by who waited already", "", []Op{pop(0, 12, "a", "1"), push(10, 11, "a", "1")}, none, nil},
		{"still there", "", []Op{one, two, pop(4, 5, "a", "1")}, lists([]string{"2"}, nil), nil},
		{"moved on and taken", "", []Op{one, move(2, 3, "1"), pop(4, 5, "b", "1")}, none, nil},
		{"refused", "", []Op{one.with(failed)}, none, nil},

		{"taken twice", "taken twice", []Op{one, pop(4, 5, "a", "1"), pop(6, 7, "a", "1")}, none, nil},
		{"taken and moved", "taken twice", []Op{one, pop(4, 5, "a", "1"), move(6, 7, "1")}, lists(nil, []string{"1"}), nil},
		{"taken and still there", "taken and still there", []Op{one, pop(4, 5, "a", "1")}, lists([]string{"1"}, nil), nil},
		{"there twice", "there twice", []Op{one}, lists([]string{"1", "1"}, nil), nil},
		{"in two places", "doubled", []Op{one, move(0, 1, "")}, lists([]string{"1"}, []string{"1"}), nil},
		{"never pushed", "phantom", []Op{one, pop(4, 5, "a", "7")}, lists([]string{"1"}, nil), nil},
		{"refused and taken", "phantom", []Op{one.with(failed), pop(4, 5, "a", "1")}, none, nil},
		{"from a list that nobody asked", "wrong list", []Op{one, pop(4, 5, "a", "1").with(func(o *Op) { o.Keys = []string{"b"} })}, none, nil},

		{"lost", "lost", []Op{one}, none, nil},
		{"lost on its way", "lost", []Op{one, move(2, 3, "1")}, none, nil},
		{"in unknown hands", "", []Op{one, pop(2, 9, "a", "").with(unknown)}, none, nil},
		{"one client cannot have two", "lost", []Op{one, two, pop(2, 9, "a", "").with(unknown)}, none, nil},
		{"nor one that asked elsewhere", "lost", []Op{one, pop(2, 9, "b", "").with(unknown)}, none, nil},
		{"an unknown push may be nowhere", "", []Op{one.with(unknown)}, none, nil},
		{"moved by an unknown client", "", []Op{one, move(2, 9, "").with(unknown)}, lists(nil, []string{"1"}), nil},
		{"moved by nobody", "lost", []Op{one}, lists(nil, []string{"1"}), nil},
		{"one moved, one lost", "lost", []Op{one, two, move(2, 9, "").with(unknown)}, lists(nil, []string{"1"}), nil},
		{"moved and taken by unknown clients", "", []Op{one, move(2, 9, "").with(unknown), pop(2, 9, "b", "").with(unknown)}, none, nil},
		{"moved by an unknown client, and then gone", "lost", []Op{one, move(2, 9, "").with(unknown)}, none, nil},

		{"a living node's close takes nothing", "lost", []Op{one, pop(2, 9, "a", "").with(broken(Closed))}, none, nil},
		{"a dead node's close may", "", []Op{one, pop(2, 9, "a", "").with(broken(Closed))}, none, []Fault{mark(Ended, 8, 8)}},
		{"left before the push", "lost", []Op{left, late}, none, quiet},
		{"left before the push, but the node may not know", "", []Op{left, late}, none, nil},
		{"left just before the push", "", []Op{left, push(30, 31, "a", "1")}, none, quiet},

		{"overtaken", "overtaken", []Op{one, two, pop(4, 5, "a", "2"), pop(6, 7, "a", "1")}, none, nil},
		{"overtaken and still there", "overtaken", []Op{one, two, pop(4, 5, "a", "2")}, lists([]string{"1"}, nil), nil},
		{"pushed at the same time", "", []Op{push(0, 4, "a", "1"), two, pop(5, 6, "a", "2"), pop(7, 8, "a", "1")}, none, nil},
		{"nothing, though it is there", "not empty", []Op{one, pop(2, 3, "a", ""), pop(4, 5, "a", "1")}, none, nil},
		{"nothing, though there is always one", "not empty", []Op{one, push(5, 6, "a", "2"), pop(2, 20, "a", ""), pop(8, 9, "a", "1"), pop(21, 22, "a", "2")}, none, nil},
		{"nothing between two", "", []Op{one, pop(2, 20, "a", ""), pop(4, 5, "a", "1"), push(8, 9, "a", "2"), pop(21, 22, "a", "2")}, none, nil},
		{"not woken", "slept", asleep, none, nil},
		{"not woken at a node that is cut off", "", asleep, none, []Fault{mark("mute-follower", 0, 1800)}},
		{"not woken after a partition", "slept", asleep, none, []Fault{mark("mute-follower", 0, 1000)}},
		{"not woken after a failover", "slept", asleep, none, []Fault{mark("kill-leader", 0, 1800)}},
		{"did not wait", "gave up early", []Op{pop(0, 1990, "a", "").with(expires(2000))}, none, nil},
		{"came when it was over", "", []Op{pop(0, 2001, "a", "").with(expires(2000)), push(1900, 1901, "a", "1"), pop(3000, 3001, "a", "1")}, none, nil},
	}
}
