package wire

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

// failureKind classifies what a client saw.
type failureKind string

const (
	hang          failureKind = "hang"
	refusal       failureKind = "refusal"
	disconnection failureKind = "disconnection"
	wrongReply    failureKind = "wrong reply"
	missingReply  failureKind = "missing reply" // after a half-close, which also makes Redis drop unsent replies
	missingWrite  failureKind = "missing write"
	silentGap     failureKind = "silent gap"
	crash         failureKind = "crash"
)

// failure is an error with a kind. Every other error of a client counts as a disconnection.
type failure struct {
	kind failureKind
	text string
}

func failf(kind failureKind, format string, args ...any) error {
	return &failure{kind, fmt.Sprintf(format, args...)}
}

func (f *failure) Error() string { return f.text }

func kindOf(err error) failureKind {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.kind
	}
	return disconnection
}

// finding stands for all failures of one kind among similar clients.
type finding struct {
	kind    failureKind
	subject string
	count   int
	first   error
}

func (f finding) String() string {
	return fmt.Sprintf("%s: %s (%d times): %v", f.kind, f.subject, f.count, f.first)
}

func (f finding) sameAs(other finding) bool {
	return f.kind == other.kind && f.subject == other.subject
}

// findings collects the failures of a run.
type findings struct {
	mu   sync.Mutex
	list []finding
}

// add records err, unless it is nil.
func (fs *findings) add(subject string, err error) {
	if err == nil {
		return
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	f := finding{kind: kindOf(err), subject: subject, count: 1, first: err}
	if i := slices.IndexFunc(fs.list, f.sameAs); i >= 0 {
		fs.list[i].count++
	} else {
		fs.list = append(fs.list, f)
	}
}
