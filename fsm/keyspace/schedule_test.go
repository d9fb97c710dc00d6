package keyspace

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
)

// searchAll returns the earliest deadline, its database, and the databases with expired keys, without the schedule.
func searchAll(s *Space, now int64) (first int64, db int, due []int) {
	for _, d := range s.dbs {
		byLog, _, _ := d.firstToExpire(&d.logDeadlines)
		byWall, _, _ := d.firstByWall()
		for _, at := range []int64{int64(byLog), byWall} {
			if at != 0 && (first == 0 || at < first) {
				first, db = at, d.number
			}
			if at != 0 && at <= now {
				due = append(due, d.number)
			}
		}
	}
	return first, db, due
}

func TestScheduleMatchesSearch(t *testing.T) {
	for seed := range uint64(20) {
		r, s := rand.New(rand.NewPCG(seed, 1)), newSpace()
		pick := func() int { return BaseDatabases - 2 + r.IntN(4) + 15*r.IntN(4) }
		for now := int64(10); now < 300; now++ {
			s.Begin()
			for range r.IntN(4) {
				txn, key := s.Txn(pick(), now, 0), []byte(strconv.Itoa(r.IntN(3)))
				txn.ClusterVersion = 13
				switch r.IntN(10) {
				case 0:
					txn.FlushDB()
				case 1:
					txn.SwapDB(pick(), pick())
				case 2:
					txn.Delete(key)
				case 3:
					txn.ExpireNothing()
					txn.SetString(key, key, ByWall(1+r.Int64N(5)))
				case 4, 5:
					txn.SetString(key, key, ByWall(now+10+r.Int64N(20)))
				default:
					txn.SetString(key, key, Deadline(now+1+r.Int64N(20)))
				}
			}
			if r.IntN(4) == 0 {
				s.Undo()
			} else {
				s.Commit()
			}
			s.SetWallOffset(r.Int64N(10), now, 100)

			first, db, due := searchAll(s, now)
			if got, _ := s.NextDue(); got != first {
				t.Fatalf("seed %d, time %d: NextDue = %d, want %d", seed, now, got, first)
			}
			if got, key := s.nextExpiredKey(now); (key != nil) != (len(due) > 0) || key != nil && got != db {
				t.Fatalf("seed %d, time %d: next is %q in database %d, want database %d of %v", seed, now, key, got, db, due)
			}
			for _, db := range due {
				if !slices.Contains(s.allDue(now), s.db(db)) {
					t.Fatalf("seed %d, time %d: allDue lacks database %d", seed, now, db)
				}
			}
			checkCensus(t, s, false, s.Stored)
			checkCensus(t, s, true, s.Volatile)
			checkSoonest(t, s, now+5)
			s.RemoveDue(now, r.IntN(2))
		}
	}
}

func checkCensus(t *testing.T, s *Space, volatile bool, count func(db int) int) {
	t.Helper()
	var got, want []int
	c := s.Census(volatile)
	for rank := range c.Len() {
		got = append(got, c.DB(uint64(rank)))
	}
	for db := range s.EachDB {
		want = append(want, slices.Repeat([]int{db}, count(db))...)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Fatalf("Census(%v) has keys in the databases %v, want %v", volatile, got, want)
	}
}

func checkSoonest(t *testing.T, s *Space, until int64) {
	t.Helper()
	var got, want []int64
	for _, e := range s.Soonest(until, 1000) {
		got = append(got, s.Expiry(e))
	}
	for db := range s.EachDB {
		s.Scan(db, 0, 1000, func(e Entry) {
			if at := s.Expiry(e); at != 0 && at <= until {
				want = append(want, at)
			}
		})
	}
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Fatalf("Soonest yields the deadlines %v, want %v", got, want)
	}
}

func TestMirrorCopiesExtraDatabasesOnDemand(t *testing.T) {
	s, key := newSpace(), []byte("k")
	setAll := func(value string, last int) {
		for db := 100; db <= last; db++ {
			s.Txn(db, 1, 0).SetString(key, []byte(value), 0)
		}
	}
	m := Mirror{Lock: new(sync.Mutex)}
	check := func(db int, want string) {
		got := ""
		if e, ok := m.Space().View(db, Instant{1, 1}).Get(key); ok {
			got = string(e.inline())
		}
		if got != want {
			t.Errorf("database %d has %q, want %q", db, got, want)
		}
	}
	setAll("old", 109)
	m.Fill(s)
	if check(105, "old"); len(m.sources) != 1 {
		t.Errorf("one read copied %d databases", len(m.sources))
	}
	var readers sync.WaitGroup
	for db := 101; db < 109; db += 2 {
		readers.Go(func() { check(db, "old") })
	}
	m.Pin()
	setAll("new", 110)
	readers.Wait()
	check(100, "old")
	check(110, "")
	if got := len(slices.Collect(m.Space().EachDB)); got != BaseDatabases+10 {
		t.Errorf("EachDB yields %d databases, want %d", got, BaseDatabases+10)
	}
	m.Clear()
	m.Fill(s)
	check(105, "new")
	check(110, "new")
}
