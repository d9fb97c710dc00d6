package check

// locking returns an operation on a lock with a TTL of 2.1 s, which guarantees 1.98 s.
func locking(from, to int64, kind Kind, token string, result Value) Op {
	return during(from, to, Locks, Op{Kind: kind, Key: "l", Arg: token, Result: result}).with(expires(2100))
}

func lockCases() []delivery {
	var (
		yes, no = IntValue(1), IntValue(0)
		a       = locking(0, 10, Lock, "a", IntValue(1))
		release = locking(100, 110, Unlock, "a", yes)
		b       = func(from, to int64) Op { return locking(from, to, Lock, "b", IntValue(2)) }
		refused = func(from, to int64) Op { return locking(from, to, Lock, "c", NilValue()) }
	)
	return []delivery{
		{"one after the other", "", []Op{a, release, b(105, 120)}, nil, nil},
		{"after it may have expired", "", []Op{a, b(1900, 1990)}, nil, nil},
		{"refused while another has it", "", []Op{a, refused(50, 60), release}, nil, nil},
		{"refused while it may not have expired", "", []Op{a, refused(7000, 7001)}, nil, nil},
		{"refused because of an unknown client", "", []Op{a.with(unknown), refused(9000, 9001)}, nil, nil},
		{"extended", "", []Op{a, locking(1500, 1501, Extend, "a", yes), refused(3000, 3001), locking(3400, 3401, Unlock, "a", yes)}, nil, nil},
		{"released too late", "", []Op{a, b(2200, 2201), locking(2300, 2301, Unlock, "a", no)}, nil, nil},

		{"two holders", "two holders", []Op{a, b(50, 60), release}, nil, nil},
		{"two holders, one extended", "two holders", []Op{a, locking(1500, 1501, Extend, "a", yes), b(3000, 3001)}, nil, nil},
		{"one number", "same number", []Op{a, release, locking(120, 130, Lock, "b", IntValue(1))}, nil, nil},
		{"a lower number", "number went back", []Op{locking(0, 10, Lock, "a", IntValue(3)), release, b(120, 130)}, nil, nil},
		{"lost before it expired", "lock lost", []Op{a, locking(100, 110, Unlock, "a", no)}, nil, nil},
		{"lost before it was extended", "lock lost", []Op{a, locking(100, 110, Extend, "a", no)}, nil, nil},
		{"refused after the release", "refused", []Op{a, release, refused(120, 130)}, nil, nil},
		{"refused long after it expired", "refused", []Op{a, refused(9000, 9001)}, nil, nil},
	}
}

// request returns a request to a limiter that admits 2 per 1.1 s window, which guarantees 0.99 s.
func request(from, to, number int64) Op {
	return during(from, to, Limits, Op{Kind: Admit, Key: "r", Arg: "2", Result: IntValue(number)}).with(expires(1100))
}

func limitCases() []delivery {
	return []delivery{
		{"two, and one refused", "", []Op{request(0, 1, 1), request(2, 3, 2), request(4, 5, 0)}, nil, nil},
		{"the next window", "", []Op{request(0, 1, 1), request(980, 981, 2), request(982, 995, 1), request(996, 997, 2)}, nil, nil},
		{"one took long", "", []Op{request(0, 1, 2), request(2, 2000, 2), request(900, 901, 2)}, nil, nil},
		{"refused because of an unknown one", "", []Op{request(0, 1, 1), request(2, 3, 0).with(unknown), request(4, 5, 0)}, nil, nil},

		{"a short window", "too many", []Op{request(0, 1, 1), request(2, 3, 2), request(900, 901, 1)}, nil, nil},
		{"three seconds", "too many", []Op{request(0, 1, 2), request(2, 3, 2), request(900, 901, 2)}, nil, nil},
		{"refused after one", "refused", []Op{request(0, 1, 1), request(2, 3, 0)}, nil, nil},
		{"refused long after two", "refused", []Op{request(0, 1, 1), request(2, 3, 2), request(9000, 9001, 0)}, nil, nil},
	}
}
