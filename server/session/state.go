package session

import "github.com/raftkv/raftkv/cluster/api"

// What a client may change of its session.

// ReplyMode is CLIENT REPLY.
type ReplyMode uint8

// Which commands are answered.
const (
	ReplyOn ReplyMode = iota
	ReplyOff
	ReplySkip // all but the next one
)

// SetReplies is CLIENT REPLY. The command that switches replies on is answered itself.
func (s *Session) SetReplies(mode ReplyMode) {
	switch mode {
	case ReplyOn:
		s.replies, s.loud = ReplyOn, !s.executing
	case ReplyOff:
		s.replies = ReplyOff
	case ReplySkip:
		if s.replies == ReplyOn {
			s.replies = ReplySkip
		}
	}
}

// SetProto switches the session's replies to RESP 2 or 3, from the next command on.
func (s *Session) SetProto(proto int) {
	s.out.w.SetProto(proto)
	s.segment.buf.SetProto(proto)
	s.Client.proto.Store(int32(proto))
	s.listener.Proto.Store(int32(proto))
}

// Proto returns 2 or 3.
func (s *Session) Proto() int { return s.out.w.Proto() }

// SetDB selects a database.
func (s *Session) SetDB(db int) {
	s.db = db
	s.Client.db.Store(int32(db))
}

// SetReadonly says whether a follower answers this session's reads itself, instead of
// naming the leader.
func (s *Session) SetReadonly(on bool) {
	s.readonly = on
	s.Client.readonly.Store(on)
}

// Quit closes the connection once the replies are written.
func (s *Session) Quit() { s.closing = true }

// Reset returns the session to its initial state.
func (s *Session) Reset() {
	s.endTransaction()
	s.SetDB(0)
	s.SetProto(2)
	s.SetReadonly(false)
	s.SetLevel(api.Level{})
	s.SetName("")
	s.loud = s.replies == ReplyOff // as in Redis: its own reply is the first to come again
	s.replies = ReplyOn
	s.NoEvict.Store(false)
	s.NoTouch.Store(false)
	s.StopTracking()
	s.PubSub.Leave(&s.listener)
	s.stopMonitoring()
	s.out.takeMessages(s.out.w) // the client takes none after the reply
	s.beDefault()
}
