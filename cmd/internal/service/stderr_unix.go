//go:build unix

package service

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// GuardStderr keeps a stalled log from blocking a crash. The Go runtime stops all goroutines before it writes its report
// to standard error, so a process whose standard error is stalled would neither run nor exit.
//
// If out is the same file as standard error, the caller must write to guarded instead, and use mute as
// LogQueue.OnStall. mute points standard error at /dev/null until its result is called. Otherwise guarded is out, and
// mute is nil.
func GuardStderr(out io.Writer) (guarded io.Writer, mute func() (restore func())) {
	file, ok := out.(*os.File)
	if !ok || !isStderr(file) {
		return out, nil
	}
	saved, err := unix.FcntlInt(uintptr(unix.Stderr), unix.F_DUPFD_CLOEXEC, unix.Stderr+1)
	if err != nil {
		return out, nil
	}
	if file == os.Stderr {
		out = os.NewFile(uintptr(saved), file.Name())
	}
	return out, func() func() {
		if null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0); err == nil {
			_ = unix.Dup2(int(null.Fd()), unix.Stderr) // a failure leaves standard error as it is
			null.Close()
		}
		return func() { _ = unix.Dup2(saved, unix.Stderr) } // both descriptors are open
	}
}

func isStderr(file *os.File) bool {
	info, err := file.Stat()
	if err != nil {
		return false
	}
	stderr, err := os.Stderr.Stat()
	return err == nil && os.SameFile(info, stderr)
}
