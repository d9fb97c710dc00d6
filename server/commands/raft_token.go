package commands

import (
	"context"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	tokenTTL    = time.Hour // default
	maxTokenTTL = 30 * 24 * time.Hour
)

const errTokenTTL resp.Error = "ERR a join token's time to live must be between 1 and 2592000 seconds"

func declRaftToken() command {
	sub := func(name, syntax, summary string, run handler) command {
		return command{
			Command: spec.Command{
				Name: name, Syntax: syntax, Group: spec.RaftGroup, Flags: raftFlags, Since: "7.2.0",
				Cost: "O(N), where N is the number of tokens", Tips: []string{"nondeterministic_output"}, Summary: summary,
			},
			run: run,
		}
	}
	return command{
		Command: spec.Command{
			Name: "RAFT.TOKEN", Group: spec.RaftGroup, Since: "7.2.0", Cost: "Depends on subcommand.",
			Summary: "A container for commands about join tokens.",
		},
		sub: []command{
			sub("CREATE", "[seconds]", "Creates a join token, which lets one node join. From then on, --join needs a token. It is valid for an hour, or for that many seconds.", clusterWide(cmdTokenCreate)),
			helpCommand("RAFT.TOKEN", spec.RaftGroup, spec.Stale, "7.2.0"),
			sub("LIST", "", "Lists the unused join tokens: each token's hash prefix and its expiry in Unix time.", cmdTokenList),
			sub("OFF", "", "Deletes all join tokens. From then on, --join needs none.", clusterWide(cmdTokenOff)),
		},
	}
}

func cmdTokenCreate(s caller, args [][]byte, w *resp.Writer) error {
	ttl := tokenTTL
	switch {
	case len(args) > 3:
		return resp.SubcommandSyntax(args[0], args[1])
	case len(args) == 3:
		n, ok := decimal.ParseInt(args[2])
		if !ok || n < 1 || n > int64(maxTokenTTL/time.Second) {
			return errTokenTTL
		}
		ttl = time.Duration(n) * time.Second
	}
	var token string
	err := s.await(func(ctx context.Context) (err error) {
		token, err = s.srv.membership.CreateToken(ctx, ttl)
		return err
	})
	if err != nil {
		return err
	}
	w.BulkString(token)
	return nil
}

func cmdTokenList(s caller, _ [][]byte, w *resp.Writer) error {
	var open []system.Token
	var required bool
	err := s.await(func(ctx context.Context) (err error) {
		open, required, err = s.srv.membership.Tokens(ctx)
		return err
	})
	if err != nil {
		return err
	}
	w.Map(2)
	w.BulkString("required")
	w.BulkString(yesNo(required))
	w.BulkString("tokens")
	w.Array(len(open))
	for _, t := range open {
		w.Map(2)
		w.BulkString("id")
		w.BulkString(t.ID())
		w.BulkString("expires")
		w.Int(t.Expires / 1000)
	}
	return nil
}

func cmdTokenOff(s caller, _ [][]byte, w *resp.Writer) error {
	return s.awaitOK(w, s.srv.membership.DropTokens)
}
