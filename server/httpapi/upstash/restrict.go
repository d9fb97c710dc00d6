package upstash

import (
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// restrict returns an error for a command that needs a lasting connection. Each request has a session of its own.
func restrict(decl *spec.Command) error {
	for ; decl.Inner != nil; decl = decl.Inner {
		if decl.Prefix.Name == resp.Idempotent {
			return notOverHTTP(resp.Idempotent, "use RAFT.ONCE")
		}
	}
	switch name := strings.TrimSpace(decl.Container + " " + decl.Name); name {
	case "MULTI", "EXEC", "DISCARD", "WATCH", "UNWATCH":
		return notOverHTTP(name, "use "+pathTransaction+" or a script")
	case "AUTH", "HELLO":
		return notOverHTTP(name, "use the header Authorization")
	case "RAFT.LEVEL", "READONLY", "READWRITE":
		return notOverHTTP(name, "use the header Read-Level")
	case "RAFT.BACKUP":
		return notOverHTTP(name, "use GET /backup")
	case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "MONITOR", "SYNC", "PSYNC", "REPLCONF",
		"SELECT", "RESET", "QUIT", "ASKING", "WAIT", "WAITAOF", "RAFT.WAITEXPORT",
		"CLIENT CACHING", "CLIENT CAPA", "CLIENT NO-EVICT", "CLIENT NO-TOUCH", "CLIENT REPLY", "CLIENT SETNAME", "CLIENT TRACKING":
		return notOverHTTP(name, "it needs a connection")
	}
	return nil
}

func notOverHTTP(name, hint string) error {
	return resp.Errorf("ERR %s is not available over HTTP: %s", name, hint)
}
