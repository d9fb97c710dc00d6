package keyspace

// A Census counts the keys of all databases, so that a caller can pick among them without visiting each database. It is
// valid until the Space changes.
type Census struct {
	base    [BaseDatabases]int
	extra   sumTree
	numbers []int // of the databases in extra
	total   int
}

// Census counts what Volatile returns if volatile is set, and otherwise what Stored returns. Beyond the base databases,
// it has the counts at the writer's last call of NextDue.
func (s *Space) Census(volatile bool) Census {
	c, count := Census{extra: s.schedule.stored, numbers: s.schedule.numbers}, s.Stored
	if volatile {
		c.extra, count = s.schedule.volatile, s.Volatile
	}
	c.total = c.extra.total()
	for db := range c.base {
		c.base[db] = count(db)
		c.total += c.base[db]
	}
	return c
}

// Len returns the number of keys.
func (c *Census) Len() int { return c.total }

// DB returns the database of a random key, which the argument selects. c must not be empty.
func (c *Census) DB(random uint64) int {
	rank := int(random % uint64(c.total))
	for db, n := range &c.base {
		if rank -= n; rank < 0 {
			return db
		}
	}
	return c.numbers[c.extra.find(rank)]
}

// sumTree is a Fenwick tree of counts. Its length is 0 or a power of two.
type sumTree []int

func (t sumTree) total() int {
	if len(t) == 0 {
		return 0
	}
	return t[len(t)-1]
}

func (t *sumTree) add(at, n int) {
	for at >= len(*t) {
		grown := make(sumTree, max(2*len(*t), 1))
		copy(grown, *t)
		grown[len(grown)-1] = t.total()
		*t = grown
	}
	for i := at; n != 0 && i < len(*t); i |= i + 1 {
		(*t)[i] += n
	}
}

// find returns the first index at which the sum of the counts exceeds rank.
func (t sumTree) find(rank int) (at int) {
	for step := len(t) / 2; step > 0; step /= 2 {
		if n := t[at+step-1]; n <= rank {
			at, rank = at+step, rank-n
		}
	}
	return at
}
