package commands

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/session"
)

func transactionCommands() []command {
	return []command{declDiscard, declExec, declMulti, declUnwatch, declWatch}
}

const transactionFlags = spec.NoScript | spec.Loading | spec.Stale | spec.Fast | spec.AllowBusy

var declDiscard = command{
	Command: spec.Command{
		Name: "DISCARD", Group: spec.Transactions, Flags: transactionFlags, Since: "2.0.0",
		Cost:    "O(N), where N is the number of queued commands",
		Summary: "Discards a transaction and unwatches all keys.",
	},
	run: cmdDiscard, Ordering: session.Ordering{Early: true, Immediate: true, EndsMulti: true},
}

func cmdDiscard(s caller, _ [][]byte, w *resp.Writer) error { return replyOKOnSuccess(w, s.Discard()) }

var declExec = command{
	Command: spec.Command{
		Name: "EXEC", Differs: true, Group: spec.Transactions, Since: "1.2.0",
		Flags:   spec.NoScript | spec.Loading | spec.Stale | spec.SkipSlowlog,
		Cost:    "Depends on the commands in the transaction",
		Summary: "Runs the queued commands of a transaction, unless a watched key has changed.",
	},
	run: cmdExec, Ordering: session.Ordering{Early: true, Immediate: true, EndsMulti: true, Deferred: true},
}

func cmdExec(s caller, _ [][]byte, _ *resp.Writer) error { return s.Exec() }

var declMulti = command{
	Command: spec.Command{
		Name: "MULTI", Group: spec.Transactions, Flags: transactionFlags, Since: "1.2.0", Cost: "O(1)",
		Summary: "Begins a transaction: the following commands are queued until EXEC.",
	},
	run: cmdMulti, Ordering: session.Ordering{Early: true, Immediate: true},
}

func cmdMulti(s caller, _ [][]byte, w *resp.Writer) error { return replyOKOnSuccess(w, s.Multi()) }

var declUnwatch = command{
	Command: spec.Command{
		Name: "UNWATCH", Group: spec.Transactions, Flags: transactionFlags, Since: "2.2.0", Cost: "O(1)",
		Summary: "Unwatches all keys.",
	},
	run: cmdUnwatch, Ordering: early,
}

func cmdUnwatch(s caller, _ [][]byte, w *resp.Writer) error {
	s.Unwatch()
	w.OK()
	return nil
}

var declWatch = command{
	Command: spec.Command{
		Name: "WATCH", Differs: true, Syntax: "key [key ...]", Group: spec.Transactions, Flags: transactionFlags,
		Keys: spec.AllKeys(spec.RO), Since: "2.2.0", Cost: "O(1) for every key",
		Summary: "Watches keys, so that the next EXEC aborts if any of them changes.",
	},
	run: cmdWatch, Ordering: session.Ordering{Immediate: true},
}

func cmdWatch(s caller, args [][]byte, w *resp.Writer) error {
	return replyOKOnSuccess(w, s.Watch(args))
}
