package system

import (
	"iter"
	"slices"
	"strings"
)

// maxPage is the number of users above which a page is split.
const maxPage = 128

// Users is an immutable list of the ACL users that were created or changed. A nil *Users is empty.
type Users struct {
	Revision uint64 // incremented by each change

	// pages holds the users, ordered by name. No page is empty. Revisions share their unchanged pages, so a
	// change copies one page, and Diff skips the others.
	pages [][]User
	count int
}

// NewUsers returns the given users, which may be in any order. State.WithUsers validates them.
func NewUsers(revision uint64, list []User) *Users {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b User) int { return strings.Compare(a.Name, b.Name) })
	return &Users{Revision: revision, pages: slices.Collect(slices.Chunk(list, maxPage)), count: len(list)}
}

// Rev returns the revision, or 0 if u is nil.
func (u *Users) Rev() uint64 {
	if u == nil {
		return 0
	}
	return u.Revision
}

// Len returns the number of users.
func (u *Users) Len() int {
	if u == nil {
		return 0
	}
	return u.count
}

// List returns the users, ordered by name. The caller must not change the slice.
func (u *Users) List() []User {
	switch {
	case u == nil:
		return nil
	case len(u.pages) == 1:
		return u.pages[0]
	}
	return slices.Concat(u.pages...)
}

// Get returns the user with this name.
func (u *Users) Get(name string) (User, bool) {
	if page, i, ok := u.find(name); ok {
		return u.pages[page][i], true
	}
	return User{}, false
}

// Equal reports whether u and o have the same users and revision.
func (u *Users) Equal(o *Users) bool {
	for range u.Diff(o) {
		return false
	}
	return u.Rev() == o.Rev()
}

// Diff yields the users that differ in next, ordered by name. A user that next lacks has no Rules.
func (u *Users) Diff(next *Users) iter.Seq[User] {
	return func(yield func(User) bool) {
		a, b := u.cursor(), next.cursor()
		for more := true; more; {
			switch old, now := a.peek(), b.peek(); {
			case old == nil && now == nil:
				return
			case old == now: // a shared page
				a.page, b.page = nil, nil
			case now == nil || old != nil && old.Name < now.Name:
				a.page, more = a.page[1:], yield(User{Name: old.Name})
			case old == nil || now.Name < old.Name:
				b.page, more = b.page[1:], yield(*now)
			default:
				a.page, b.page, more = a.page[1:], b.page[1:], *old == *now || yield(*now)
			}
		}
	}
}

// With returns a copy of u at another revision, with changes as Diff yields them.
func (u *Users) With(revision uint64, changes ...User) *Users {
	next := &Users{Revision: revision, pages: slices.Clone(u.cursor().rest), count: u.Len()}
	for _, user := range changes {
		next.put(user)
	}
	return next
}

// put stores a user, or deletes a user without Rules. u must not be shared yet, but its pages may be.
func (u *Users) put(user User) {
	at, i, known := u.find(user.Name)
	if len(u.pages) == 0 {
		u.pages = [][]User{nil}
	}
	old, end := u.pages[at], i
	if known {
		end++
	}
	added := []User{user}
	if user.Rules == "" {
		added = nil
	}
	page := slices.Concat(old[:i], added, old[end:])
	u.count += len(page) - len(old)
	switch half := len(page) / 2; {
	case len(page) == 0:
		u.pages = slices.Delete(u.pages, at, at+1)
	case len(page) > maxPage:
		u.pages = slices.Replace(u.pages, at, at+1, page[:half], page[half:])
	default:
		u.pages[at] = page
	}
}

// find returns the position at which name is or would be inserted.
func (u *Users) find(name string) (page, i int, found bool) {
	if u.Len() == 0 {
		return 0, 0, false
	}
	page, _ = slices.BinarySearchFunc(u.pages[:len(u.pages)-1], name, func(p []User, name string) int { return strings.Compare(p[len(p)-1].Name, name) })
	i, found = slices.BinarySearchFunc(u.pages[page], name, func(u User, name string) int { return strings.Compare(u.Name, name) })
	return page, i, found
}

// userCursor is the unread part of a list.
type userCursor struct {
	page []User
	rest [][]User
}

func (u *Users) cursor() userCursor {
	if u == nil {
		return userCursor{}
	}
	return userCursor{rest: u.pages}
}

// peek returns the next user, or nil at the end.
func (c *userCursor) peek() *User {
	if len(c.page) == 0 {
		if len(c.rest) == 0 {
			return nil
		}
		c.page, c.rest = c.rest[0], c.rest[1:]
	}
	return &c.page[0]
}
