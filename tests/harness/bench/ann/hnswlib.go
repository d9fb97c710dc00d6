//go:build linux

package ann

import (
	"bufio"
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

//go:embed driver/hnswlib.cc
var driverSource string

// Hnswlib is an Engine in a child process.
type Hnswlib struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Reader
}

// StartHnswlib compiles hnswlib for this CPU, and starts it with its files in dir. Canceling ctx kills it.
func StartHnswlib(ctx context.Context, dir string, d *Dataset) (*Hnswlib, error) {
	driver, data := filepath.Join(dir, "hnswlib"), filepath.Join(dir, "vectors")
	compile := exec.CommandContext(ctx, "g++", "-std=c++23", "-O3", "-march=native", "-ffast-math", "-o", driver, "-x", "c++", "-")
	compile.Stdin = strings.NewReader(driverSource)
	if out, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("compiling hnswlib, which make deps FOR=bench installs: %w: %s", err, out)
	}
	if err := os.WriteFile(data, bytes.Join(slices.Concat(d.Vectors, d.Queries), nil), 0o600); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, driver, data)
	for _, n := range []int{len(d.Vectors), len(d.Queries), d.Dim, K, M, EFConstruction} {
		cmd.Args = append(cmd.Args, strconv.Itoa(n))
	}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, err
	}
	return &Hnswlib{cmd, in, bufio.NewReader(out)}, cmd.Start()
}

// Close kills the process.
func (h *Hnswlib) Close() {
	h.cmd.Process.Kill()
	h.cmd.Wait()
}

// Exact returns the true K nearest IDs of each query.
func (h *Hnswlib) Exact() ([]int, error) {
	ids, _, err := h.do("exact")
	return ids, err
}

// Build implements Engine.
func (h *Hnswlib) Build(context.Context) (time.Duration, error) {
	_, cpu, err := h.do("build")
	return cpu, err
}

// Search implements Engine.
func (h *Hnswlib) Search(_ context.Context, ef int) ([]int, time.Duration, error) {
	return h.do(fmt.Sprint("search ", ef))
}

func (h *Hnswlib) do(command string) (ids []int, cpu time.Duration, err error) {
	var line string
	if _, err = fmt.Fprintln(h.in, command); err == nil {
		line, err = h.out.ReadString('\n')
	}
	if err != nil {
		return nil, 0, fmt.Errorf("hnswlib: %s: %w", command, err)
	}
	first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
	seconds, err := strconv.ParseFloat(first, 64)
	for word := range strings.FieldsSeq(rest) {
		id, parseErr := strconv.Atoi(word)
		ids, err = append(ids, id), errors.Join(err, parseErr)
	}
	return ids, time.Duration(seconds * float64(time.Second)), err
}
