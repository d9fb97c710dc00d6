package api

import (
	"fmt"

	"github.com/raftkv/raftkv/resp"
)

// PartialError is the outcome of a proposal that was split across log entries when only its first
// commands are known to be applied. Proposal.Done receives the replies to those commands along with
// the error.
//
// It deliberately does not unwrap to Err, because most errors mean that nothing was applied.
type PartialError struct {
	// Applied is the number of commands that were applied.
	Applied int
	// Err is the outcome of the remaining commands.
	Err error
}

func (e *PartialError) Error() string { return fmt.Sprintf("after %d commands: %v", e.Applied, e.Err) }

// progress is the part of a proposal that earlier entries have applied.
type progress struct {
	applied int
	replies []byte
}

// Advance removes the first n commands from p after an entry applied them and then exhausted its
// work budget. Their replies are prepended to the reply that Done later receives.
func (p *Proposal) Advance(n int, replies []byte) {
	if n == 0 {
		return
	}
	if p.progress == nil {
		prior, done := new(progress), p.Done
		p.progress = prior
		p.Done = func(reply []byte, err error) {
			if err != nil {
				done(prior.replies, &PartialError{Applied: prior.applied, Err: err})
				return
			}
			done(resp.AppendInSteps(prior.replies, reply), nil)
		}
	}
	p.Commands = p.Commands[n:]
	p.progress.applied += n
	p.progress.replies = resp.AppendInSteps(p.progress.replies, replies)
}
