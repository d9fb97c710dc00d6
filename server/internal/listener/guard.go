package listener

import (
	"io"
	"net"

	"github.com/tidwall/redcon"

	"github.com/raftkv/raftkv/resp/request"
)

// MaxCopied is the size of the largest command that redcon's reader copies. For a larger one, the reader would allocate
// five times its size and keep twice its size, so the guard passes a placeholder and redcon parses the command in place.
const MaxCopied = 2 << 10

// placeholder keeps a command's position in the pipeline. The guard recognizes it by that position, so a client that
// sends the same bytes gets no special treatment.
var placeholder = []byte("*1\r\n$0\r\n\r\n")

// A guard is the connection as redcon sees it. One goroutine at a time uses it.
type guard struct {
	net.Conn
	client  Client // nil until the connection is admitted
	replies replyWriter

	pipeline []request.Frame // on its way through redcon; nil between pipelines
	passed   int             // how many of its commands Read has returned
	parsed   int             // how many of its commands the handler has received
	err      error           // of the last Client.Run; the next Read returns it
}

// Read gives redcon the next commands. It never splits one, because redcon's reader recurses for each read that ends
// inside a command. The reader's own 4 KiB buffer may still split a command once, and is then doubled for that command.
func (g *guard) Read(b []byte) (n int, err error) {
	if g.err != nil {
		return 0, g.err
	}
	if g.pipeline == nil {
		if g.pipeline, err = g.client.Next(); err != nil {
			return 0, err
		}
	}
	for ; g.passed < len(g.pipeline); g.passed++ {
		raw := g.pipeline[g.passed].Raw
		if !isCopied(raw) {
			raw = placeholder
		}
		if len(raw) > len(b)-n {
			break
		}
		n += copy(b[n:], raw)
	}
	if n == 0 { // the bufio.Reader that redcon reads through always offers 4 KiB
		return 0, io.ErrShortBuffer
	}
	return n, nil
}

// Write ignores the empty write that follows each call of the handler, which would start a TLS handshake.
func (g *guard) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	return g.client.Write(b)
}

// Close does nothing, because redcon also closes the connections that are parked. Client.Close closes the socket.
func (g *guard) Close() error { return nil }

// collect stores the arguments of the pipeline's next command. A discarded command has none.
func (g *guard) collect(cmd redcon.Command) {
	f := &g.pipeline[g.parsed]
	g.parsed++
	switch {
	case isCopied(f.Raw):
		f.Args = clip(cmd.Args)
	case f.Raw != nil:
		f.Args = Parse(f)
	}
}

// Parse returns the arguments of a command that was not discarded. They point into f.Raw.
func Parse(f *request.Frame) [][]byte {
	_, args, _, _, _ := redcon.ReadNextCommand(f.Raw, make([][]byte, 0, f.Argc)) // Raw is complete and valid
	return clip(args)
}

// clip removes the spare capacity of redcon's arguments. Otherwise, appending to one would overwrite the next.
func clip(args [][]byte) [][]byte {
	for i, arg := range args {
		args[i] = arg[:len(arg):len(arg)]
	}
	return args
}

// isCopied reports whether a command passes through redcon's reader. raw is nil for a discarded command.
func isCopied(raw []byte) bool { return raw != nil && len(raw) <= MaxCopied }
