package session

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/block"
	"github.com/raftkv/raftkv/server/internal/catalog"
	"github.com/raftkv/raftkv/server/internal/router"
)

// add hands a data command to the batch and reports whether it was admitted.
func (s *Session) add(args [][]byte, decl *spec.Command) bool {
	if err := s.batch.Add(args, decl, s.replyMode != ReplyOn); err != nil {
		s.reject(decl, err)
		return false
	}
	s.consumeSkip()
	return true
}

// addBlocking is like add, for a command that may block. Unless it joins a chain, such a command
// runs in a batch of its own, after the earlier commands have been answered.
func (s *Session) addBlocking(args [][]byte, decl *spec.Command) {
	ms, blocks := s.shared.Machine.BlockTimeout(args)
	if s.routed != nil {
		ms, blocks = s.routed.BlockTimeout(ms, blocks)
	}
	if !blocks {
		s.add(args, decl)
		return
	}
	if s.addChained(args, decl) {
		return
	}
	if s.batch.Flush(); s.batch.Stopped() {
		return
	}
	if s.routed != nil && s.routed.NoWait() {
		s.batch.Refusal = cmp.Or(s.batch.Refusal, error(router.ErrMustBlock))
		s.add(args, decl)
		return
	}
	s.args = CloneArgs(args) // so that the input buffer can be freed during the wait
	if s.index == len(s.frames)-1 && !s.wrapped {
		s.pipelineMemory.Set(commandOverhead + argumentOverhead*len(args) + len(s.frames[s.index].Raw))
		s.frames = nil
		s.in.KeepArgs(len(args))
		s.in.ReleaseBuffer()
	}
	if s.add(s.args, decl) {
		s.batch.FlushBlocking(block.Timeout(ms))
	}
}

// runCommand runs a session command, after the batched commands unless it is independent of them. If the users
// have changed by then, it returns restart instead.
func (s *Session) runCommand(cmd *Command, args [][]byte) outcome {
	if s.endChain() {
		return done
	}
	start := s.shared.Now()
	if !cmd.Early || cmd.Late != nil && cmd.Late(s, args) || s.shared.monitors.Active() {
		if s.batch.Flush(); s.usersChanged() {
			return restart
		}
	}
	s.waiter.Waited = 0
	shown := s.shared.monitors.Active() && (cmd.Name == "WAIT" || cmd.Name == "WAITAOF")
	if shown { // Redis shows a command before it blocks
		s.batch.FeedMonitors(s.db(), &cmd.Command, args)
	}
	var err error
	if !cmd.Deferred {
		s.reply(func(w *resp.Writer) error {
			err = s.runHandler(cmd, args, w)
			return err
		})
	} else if err = cmd.Run(s, args, nil); err != nil {
		s.replyError(err)
	}
	s.record(cmd, args, s.shared.Now().Sub(start)-s.waiter.Waited, err)
	if s.shared.monitors.Active() && !shown && (!cmd.Deferred || err != nil) { // the batch sends a successful EXEC to the monitors
		s.batch.FeedMonitors(s.db(), &cmd.Command, args)
	}
	return done
}

// record updates the statistics and the slow log for a session command that has run.
func (s *Session) record(cmd *Command, args [][]byte, took time.Duration, err error) {
	s.auditRequest(&cmd.Command, args, err)
	s.batch.Recorder.Call(&cmd.Command, took, err != nil)
	s.batch.Recorder.ObserveLatency(&cmd.Command, took)
	s.batch.Recorder.LogIfSlow(&s.Client, args, took)
}

const errNotARead resp.Error = "ERR only a command that reads keys has a level of reading"

// ReadAt runs one read command at level l instead of the session's level. The batch writes the reply.
func (s *Session) ReadAt(l api.Level, args [][]byte) error {
	if decl := s.shared.Catalog.Find(args); decl != nil && decl.Kind != spec.Read && !catalog.IsReadOnlyScript(decl) {
		return errNotARead
	}
	defer s.SetLevel(s.Level())
	s.SetLevel(l)
	s.wrapped = true
	defer func() { s.wrapped = false }()
	if s.dispatch(args); !s.batch.Blocked() { // a blocked command has already been flushed
		s.batch.Flush()
	}
	return nil
}

// CloneArgs copies args into a single backing array.
func CloneArgs(args [][]byte) [][]byte {
	return copyArgs(make([][]byte, 0, len(args)), make([]byte, 0, argBytes(args)), args)
}

func argBytes(args [][]byte) (n int) {
	for _, a := range args {
		n += len(a)
	}
	return n
}

// copyArgs appends copies of args to clones, and stores their bytes in flat.
func copyArgs(clones [][]byte, flat []byte, args [][]byte) [][]byte {
	for _, a := range args {
		flat = append(flat, a...)
		clones = append(clones, slices.Clip(flat[len(flat)-len(a):]))
	}
	return clones
}
