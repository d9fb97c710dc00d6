package forward

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
)

// acceptsTags follows the index in codeFence if the leader understands codeTagged. Older followers ignore it.
const acceptsTags = 1

// userRevisions records when users last changed. Users that share a bucket cause each other a needless retry.
type userRevisions struct {
	latest  atomic.Uint64
	buckets [1024]atomic.Uint64 // by api.Proposal.UserTag
}

func (u *userRevisions) of(tag uint64) *atomic.Uint64 {
	return &u.buckets[tag%uint64(len(u.buckets))]
}

// outdates reports whether the user of p may have changed since p was authorized.
func (u *userRevisions) outdates(p *api.Proposal) bool {
	return p.Users < u.latest.Load() && (p.UserTag == 0 || p.Users < u.of(p.UserTag).Load())
}

// SetACLRevision records a change to the users with the given tags. It cancels their forwarded blocking commands,
// and those without a tag, so that the followers authorize them again. Calls must be serialized.
func (l *Leader) SetACLRevision(revision uint64, changed ...uint64) {
	if revision != l.users.latest.Load()+1 { // a follower may be at a skipped revision, in which any user can differ
		for i := range l.users.buckets {
			l.users.buckets[i].Store(revision)
		}
	}
	for _, tag := range changed {
		l.users.of(tag).Store(revision)
	}
	l.users.latest.Store(revision)
	for _, sess := range l.busy() {
		sess.outdate(append(slices.Clip(changed), 0))
	}
}

// outdate cancels the blocking commands with the given tags.
func (sess *session) outdate(tags []uint64) {
	var cancels []func()
	sess.waitersMu.Lock()
	for _, tag := range tags {
		for w := range sess.byUser[tag] {
			if w.outdated = true; w.cancel != nil {
				cancels = append(cancels, w.cancel)
			}
		}
	}
	sess.waitersMu.Unlock()
	for _, cancel := range cancels {
		cancel()
	}
}

// appendTags appends the part of codeTagged that precedes the inner message.
func appendTags(b []byte, code uint8, groups []*group) []byte {
	b = binary.AppendUvarint(append(b, code), uint64(8*len(groups)))
	for _, g := range groups {
		b = binary.LittleEndian.AppendUint64(b, g.ps[0].UserTag)
	}
	return b
}
