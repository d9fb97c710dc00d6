package server

import "testing"

// A broadcast must not reveal the name of a key that the client may not read.
func TestBroadcastFollowsPermissions(t *testing.T) {
	for _, tt := range []struct{ name, rules, want string }{
		{"all keys", "~*", invalidate("a", "b", "c", "end")},
		{"a pattern", "~a", invalidate("a", "end")},
		{"reading and writing", "%R~a %W~b", invalidate("a", "end")},
		{"a selector", "~a (%R~c +get)", invalidate("a", "c", "end")},
		{"no other key", "", invalidate("end")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestServer(t)
			admin, unrestricted := s.dial(), s.tracker("BCAST")
			c := s.restrictedTracker(admin, tt.rules+" (~end)")
			admin.roundTrip("MSET a 1 b 1 c 1 end 1\r\n", "+OK\r\n")
			c.roundTrip("PING\r\n", tt.want+"+PONG\r\n")
			unrestricted.expect(invalidate("a", "b", "c", "end"))
		})
	}
}

// An idle client must neither learn of a key after losing it, nor keep its cached value.
func TestBroadcastAfterPermissionsChange(t *testing.T) {
	s := newTestServer(t)
	admin := s.dial()
	c := s.restrictedTracker(admin, "~a ~b")
	for _, step := range []struct{ acl, key, want string }{
		{"other on", "c", ""},
		{"u on", "b", invalidate("b")},
		{"u resetkeys ~a", "b", invalidate()},
		{"other off", "b", ""},
		{"u ~c", "c", invalidate("c")},
	} {
		admin.roundTrip("ACL SETUSER "+step.acl+"\r\n", "+OK\r\n")
		admin.roundTrip("SET "+step.key+" 1\r\n", "+OK\r\n")
		c.roundTrip("PING\r\n", step.want+"+PONG\r\n")
	}
}

// restrictedTracker returns a client in broadcast mode whose user u has the given key rules.
func (s *testServer) restrictedTracker(admin *client, rules string) *client {
	s.t.Helper()
	admin.roundTrip("ACL SETUSER u on >pw +@all "+rules+"\r\n", "+OK\r\n")
	c := s.dial()
	c.send("HELLO 3 AUTH u pw\r\n")
	c.readUntil(modules3)
	c.roundTrip("CLIENT TRACKING ON BCAST\r\n", "+OK\r\n")
	return c
}
