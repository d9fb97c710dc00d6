package terminal

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// openPTY returns both ends of a pseudo-terminal with 10 columns and 2 rows.
func openPTY(t *testing.T) (user, tty *os.File) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	user, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	must(unix.IoctlSetPointerInt(int(user.Fd()), unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetUint32(int(user.Fd()), unix.TIOCGPTN)
	must(err)
	tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	must(err)
	must(unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 10, Row: 2}))
	t.Cleanup(func() { user.Close(); tty.Close() })
	return user, tty
}

func TestLiveFitsAndRestoresTheTerminal(t *testing.T) {
	defer func(stdin *os.File) { os.Stdin = stdin }(os.Stdin)
	for noColor, want := range map[string]string{"": "\x1b[31m10x2 and \x1b[m", "1": "H10x2 and …"} {
		user, tty := openPTY(t)
		os.Stdin = tty
		before, _ := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
		out := NewOutput(tty, func(name string) string { return map[string]string{"NO_COLOR": noColor}[name] })
		done := make(chan error, 1)
		go func() {
			done <- out.Live(t.Context(), time.Millisecond, func(int, int) []Line { return nil }, func(context.Context) View {
				return func(columns, rows int) []Line {
					return []Line{Red.Text(fmt.Sprintf("%dx%d and more", columns, rows)), nil, Plain.Text("below")}
				}
			})
		}()
		var screen string
		readUntil := func(text string) {
			for b := make([]byte, 4096); !strings.Contains(screen, text); {
				n, err := user.Read(b)
				if screen += string(b[:n]); err != nil {
					t.Fatal(err)
				}
			}
		}
		readUntil("10x2")
		fmt.Fprint(user, "q")
		readUntil(leaveScreen)
		err := <-done
		after, _ := unix.IoctlGetTermios(int(tty.Fd()), unix.TCGETS)
		if err != nil || *after != *before || !strings.Contains(screen, want) || strings.Contains(screen, "below") {
			t.Errorf("NO_COLOR=%s: %v; modes went from %v to %v; got %q, want %q", noColor, err, before, after, screen, want)
		}
	}
}
