package check

import "time"

func write(from, to int64, value string) Op {
	return during(from, to, Cached, Op{Kind: Set, Key: "k", Arg: value})
}

// recall returns a cache hit on a value fetched at the given time in ms, with a staleness bound of
// one second.
func recall(at, fetched int64, value string) Op {
	return during(at, at, Cached, Op{Kind: Recall, Key: "k", TTL: time.Second, Ready: fetched * 1e6, Result: TextValue(value)})
}

func cachedCases() []delivery {
	a, b := write(0, 1, "a"), write(100, 101, "b")
	return []delivery{
		{"fresh enough", "", []Op{a, b, recall(50, 10, "a"), recall(1100, 10, "a"), recall(9000, 110, "b")}, nil, nil},
		{"too old", "too old", []Op{a, b, recall(1102, 10, "a")}, nil, nil},
		{"deleted", "too old", []Op{a, during(100, 101, Cached, Op{Kind: Del, Key: "k", Result: IntValue(1)}), recall(1102, 10, "a")}, nil, nil},
		{"fetched while it was replaced", "too old", []Op{a, b, recall(1102, 150, "a")}, nil, nil},
		{"who wrote it last is not known", "", []Op{a.with(unknown), b, recall(1102, 150, "a")}, nil, nil},
		{"written before the other", "", []Op{write(0, 105, "a"), b, recall(1102, 150, "a")}, nil, nil},
		{"replaced by an unknown write", "", []Op{a, b.with(unknown), recall(1102, 10, "a")}, nil, nil},
	}
}
