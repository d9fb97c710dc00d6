package str

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declLCS = command.Command{
	Command: spec.Command{
		Name: "LCS", Syntax: "key1 key2 [LEN] [IDX] [MINMATCHLEN len] [WITHMATCHLEN]",
		Group: spec.String,
		Keys:  []spec.KeySpec{{Flags: spec.RO | spec.Access, Index: 1, Last: 1, Step: 1}},
		Since: "7.0.0", Cost: "O(N*M) with N and M the lengths of the two strings",
		Summary: "Finds a longest common subsequence of two strings.",
	},
	Read:        cmdLCS,
	CountVisits: lcsVisits,
}

func cmdLCS(v *keyspace.View, args command.Args, w *resp.Writer) error {
	a, _, errA := v.String(args[1])
	b, _, errB := v.String(args[2])
	if errA != nil || errB != nil {
		return errLCSNotStrings
	}
	o, err := parseLCSOptions(args[3:])
	if err != nil {
		return err
	}
	// Redis caps its table, which uses four bytes per pair of positions.
	if 4*(uint64(a.Len())+1)*(uint64(b.Len())+1) > keyspace.MaxString {
		return resp.ErrLCSMemory
	}
	v.Steps += a.Len() * b.Len() / 10
	v.Spend((a.Len() + b.Len()) / 16)
	if a.Len() == 0 || b.Len() == 0 { // spare the copy of the other string
		a, b = keyspace.Text{}, keyspace.Text{}
	}
	if !v.Memory.Reserve(a.Len() + b.Len() + 4*b.Len() + command.BoolInt(!o.length)*a.Len()*b.Len()/8) { // the copies, a row and the path
		return resp.ErrWorkingMemory
	}
	l := newLCS(a.String(), b.String(), !o.length)
	switch {
	case o.idx:
		l.writeMatches(w, o)
	case o.length:
		w.Int(int64(l.length))
	default:
		w.Bulk(l.text())
	}
	return nil
}

type lcsOptions struct {
	length, idx, withLen bool
	minLen               int64
}

func parseLCSOptions(args command.Args) (o lcsOptions, err error) {
	for i := 0; i < len(args); i++ {
		switch {
		case command.Is(args[i], "IDX"):
			o.idx = true
		case command.Is(args[i], "LEN"):
			o.length = true
		case command.Is(args[i], "WITHMATCHLEN"):
			o.withLen = true
		case command.Is(args[i], "MINMATCHLEN") && i+1 < len(args):
			i++
			if o.minLen, err = command.ParseInt(args[i]); err != nil {
				return o, err
			}
		default:
			return o, resp.ErrSyntax
		}
	}
	if o.idx && o.length {
		return o, errLCSLenAndIdx
	}
	return o, nil
}

// lcs computes a longest common subsequence by dynamic programming. It keeps only one row of
// lengths, plus one bit per cell for backtracking.
type lcs struct {
	a, b   string
	length int
	// up holds one bit per cell (i, j) in row-major order. The bit is set if dropping a[i] leaves a
	// longer subsequence than dropping b[j].
	up []uint64
}

func newLCS(a, b string, withPath bool) *lcs {
	l := &lcs{a: a, b: b}
	if withPath {
		l.up = make([]uint64, (len(a)*len(b)+63)/64)
	}
	row := make([]uint32, len(b)+1)
	for i := range len(a) {
		var diagonal uint32 // from the previous row
		for j := range len(b) {
			above, left := row[j+1], row[j]
			switch {
			case a[i] == b[j]:
				row[j+1] = diagonal + 1
			case above > left:
				if withPath {
					bit := i*len(b) + j
					l.up[bit/64] |= 1 << (bit % 64)
				}
			default:
				row[j+1] = left
			}
			diagonal = above
		}
	}
	l.length = int(row[len(b)])
	return l
}

// walk backtracks through the table and calls match with the indexes of each common byte, last
// first.
func (l *lcs) walk(match func(i, j int)) {
	for i, j := len(l.a), len(l.b); i > 0 && j > 0; {
		bit := (i-1)*len(l.b) + j - 1
		switch {
		case l.a[i-1] == l.b[j-1]:
			i, j = i-1, j-1
			match(i, j)
		case l.up[bit/64]>>(bit%64)&1 == 1:
			i--
		default:
			j--
		}
	}
}

func (l *lcs) text() []byte {
	text := make([]byte, l.length)
	at := l.length
	l.walk(func(i, _ int) {
		at--
		text[at] = l.a[i]
	})
	return text
}

// lcsRange is a run of n equal bytes starting at a[i] and b[j].
type lcsRange struct{ i, j, n int }

// ranges returns the runs of at least minLen bytes, last first.
func (l *lcs) ranges(minLen int64) []lcsRange {
	var all []lcsRange
	var run lcsRange
	end := func() {
		if run.n > 0 && int64(run.n) >= minLen {
			all = append(all, run)
		}
	}
	l.walk(func(i, j int) {
		if run.n > 0 && run.i == i+1 && run.j == j+1 {
			run = lcsRange{i, j, run.n + 1}
			return
		}
		end()
		run = lcsRange{i, j, 1}
	})
	end()
	return all
}

func (l *lcs) writeMatches(w *resp.Writer, o lcsOptions) {
	ranges := l.ranges(o.minLen)
	w.Map(2)
	w.BulkString("matches")
	w.Array(len(ranges))
	for _, r := range ranges {
		if o.withLen {
			w.Array(3)
		} else {
			w.Array(2)
		}
		for _, start := range [...]int{r.i, r.j} {
			w.Array(2)
			w.Int(int64(start))
			w.Int(int64(start + r.n - 1))
		}
		if o.withLen {
			w.Int(int64(r.n))
		}
	}
	w.BulkString("len")
	w.Int(int64(l.length))
}

func lcsVisits(_ *command.Command, v *keyspace.View, args command.Args) int {
	_, a := command.Measure(v, args[1])
	_, b := command.Measure(v, args[2])
	return a * b * command.StringBytesPerMember
}
