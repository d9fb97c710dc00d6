package compat

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/peer"
)

// session is the connection state on our side. It implements only what transactions need, because
// the Machine is the subject of the test.
type session struct {
	proto, db    int
	multi, dirty bool
	queue        []entry.Command
	watches      []entry.Watch
	// ran holds the full names of the commands since the first WATCH. watched holds the keys that
	// the last EXEC checked.
	ran     []string
	watched []entry.Watch
}

const (
	replyOK     = "+OK\r\n"
	replyQueued = "+QUEUED\r\n"
)

// runOurs runs a command on our side. For EXEC it also returns the commands that ran.
func (p *player) runOurs(args [][]byte) (reply []byte, ran []entry.Command, err error) {
	s := &p.session
	switch name := strings.ToUpper(string(args[0])); {
	case name == "MULTI" && s.multi:
		return p.refuse(resp.ErrNestedMulti)
	case name == "MULTI":
		s.multi = true
	case name == "EXEC":
		return p.exec()
	case name == "DISCARD" && !s.multi:
		return p.refuse(resp.ErrDiscardNoMulti)
	case name == "DISCARD":
		s.end()
	case name == "WATCH" && s.multi:
		return p.refuse(resp.ErrWatchInMulti)
	case name == "WATCH":
		err = p.watch(args[1:])
	case s.multi:
		reply, err = p.enqueue(args)
		return reply, nil, err
	case name == "UNWATCH":
		s.watches, s.ran = nil, nil
	case name == "SELECT" && len(args) != 2:
		p.diverged = true
	case name == "SELECT":
		s.db, _ = strconv.Atoi(string(args[1]))
	case name == "CONFIG":
		err = p.configure(args)
	default:
		if len(s.watches) > 0 {
			s.ran = append(s.ran, fullName(p.rig, args))
		}
		reply, err = p.ours.Do(peer.Call{Proto: s.proto, DB: s.db, Now: p.now, Args: args})
		return reply, nil, err
	}
	return []byte(replyOK), nil, err
}

func (p *player) refuse(err resp.Error) ([]byte, []entry.Command, error) {
	w := resp.NewWriter(p.session.proto, nil)
	w.Error(err)
	return w.Bytes(), nil, nil
}

// end leaves the transaction and clears the watched keys.
func (s *session) end() {
	s.multi, s.dirty, s.queue, s.watches, s.ran = false, false, nil, nil, nil
}

// enqueue queues a data command. Only commands that both sides support are generated.
func (p *player) enqueue(args [][]byte) ([]byte, error) {
	s := &p.session
	if _, err := p.ours.Lookup(args); err != nil {
		s.dirty = true
		w := resp.NewWriter(s.proto, nil)
		w.Error(resp.Error(err.Error()))
		return w.Bytes(), nil
	}
	s.queue = append(s.queue, entry.Command{Args: args})
	return []byte(replyQueued), nil
}

func (p *player) exec() ([]byte, []entry.Command, error) {
	s := &p.session
	multi, dirty, all := s.multi, s.dirty, entry.Proposal{DB: s.db, Atomic: true, Watches: s.watches, Commands: s.queue}
	ran, watched := s.ran, s.watches
	if multi {
		s.end()
	}
	s.ran, s.watched = ran, watched // needed to compare this reply
	switch {
	case !multi:
		return p.refuse(resp.ErrExecWithoutMulti)
	case dirty:
		return p.refuse(resp.ErrExecAbort)
	}
	reply, err := p.ours.Run(s.proto, p.now, &all)
	return reply, all.Commands, err
}

// watch records key versions. A key that is already watched keeps its first version.
func (p *player) watch(keys [][]byte) error {
	s := &p.session
	if len(s.watches) == 0 {
		s.ran = nil
	}
	for _, key := range keys {
		if s.isWatched(key) {
			continue
		}
		w, err := p.ours.Watch(s.db, p.now, [][]byte{key})
		if err != nil {
			return err
		}
		s.watches = append(s.watches, w...)
	}
	return nil
}

func (s *session) isWatched(key []byte) bool {
	for i := range s.watches {
		if s.watches[i].DB == s.db && bytes.Equal(s.watches[i].Key, key) {
			return true
		}
	}
	return false
}

// configure runs CONFIG SET for a cluster setting. If shrinking has truncated the command, the rest
// of the sequence is ignored.
func (p *player) configure(args [][]byte) error {
	if len(args) != 4 {
		p.diverged = true
		return nil
	}
	n, err := strconv.ParseInt(string(args[3]), 10, 64)
	if err != nil {
		p.diverged = true
		return nil
	}
	return p.ours.Set(string(args[2]), n, p.now)
}
