package users

import "github.com/raftkv/raftkv/server/internal/acl"

// sentinelRules allow what Sentinel clients need to find the master, and nothing that reveals or
// affects data, users or other clients. The Sentinel port delivers only Sentinel events to
// subscribers.
var sentinelRules = []string{
	"on", "&*", "+auth", "+hello", "+ping", "+quit", "+role", "+info", "+command",
	"+client|id", "+client|getname", "+client|setname", "+client|setinfo", "+client|capa",
	"+subscribe", "+unsubscribe", "+psubscribe", "+punsubscribe", "+sentinel", "-sentinel|failover",
}

// SentinelGuest returns an account that replaces the default user on the Sentinel port. It is local
// to this node, and may only discover the cluster. An empty password means that none is required.
func (u *Users) SentinelGuest(password string) *Account {
	login := "nopass"
	if password != "" {
		login = "#" + acl.HashOf([]byte(password)).String()
	}
	user, err := u.Commands.NewUser(Default).Modify(append([]string{login}, sentinelRules...))
	if err != nil {
		panic("users: " + err.Error()) // unreachable: the rules are valid
	}
	return &Account{User: user}
}
