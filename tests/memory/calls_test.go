//go:build integration

package memory

import (
	"cmp"
	"crypto/sha1"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// callsFile describes its own format.
const callsFile = "testdata/commands.txt"

const (
	keysScript  = "return redis.call('KEYS', '*')"
	keysLibrary = "#!lua name=library\nredis.register_function{function_name='keys', flags={'no-writes'}, callback=function() " + keysScript + " end}"
)

// padding follows the number in each element.
var padding = string(noise(tier.Size(1000, 400)))

// A section is a data set and the calls that run on it.
type section struct {
	name, fill string
	calls      []call
}

// A call is a pipeline whose words may contain variables.
type call struct {
	text     string
	commands [][]string
	clients  int
	mayFail  bool
}

func readSections(t *testing.T) (sections []section) {
	text, err := os.ReadFile(callsFile)
	proc.Must(t, err)
	for line := range strings.SplitSeq(string(text), "\n") {
		switch {
		case line == "" || line[0] == '#':
		case line[0] == '[':
			name, fill, _ := strings.Cut(line[1:], "]")
			sections = append(sections, section{name: name, fill: fill})
		default:
			s := &sections[len(sections)-1]
			for text := range strings.SplitSeq(line, " | ") {
				s.calls = append(s.calls, parseCall(text))
			}
		}
	}
	return sections
}

func parseCall(text string) call {
	c := call{text: text, clients: 1}
	text, c.mayFail = strings.CutPrefix(text, "! ")
	if rest, ok := strings.CutPrefix(text, "8x "); ok {
		text, c.clients = rest, 8
	}
	for command := range strings.SplitSeq(text, " ; ") {
		c.commands = append(c.commands, strings.Fields(command))
	}
	return c
}

// encode returns the request for a count of n, out of all elements.
func (c call) encode(n, all int, session string) []byte {
	variables := strings.NewReplacer("$n", strconv.Itoa(n), "$all", strconv.Itoa(all), "$last", strconv.Itoa(all-1)+padding,
		"$session", session, "$script", keysScript, "$sha", fmt.Sprintf("%x", sha1.Sum([]byte(keysScript))), "$library", keysLibrary)
	var w resp.Writer
	for _, words := range c.commands {
		var args []string
		for _, word := range words {
			switch repeated, repeats := strings.CutPrefix(word, "$n*"); {
			case repeats:
				parts := strings.Split(repeated, ",")
				args = slices.Grow(args, n*len(parts))
				for i := range n {
					for _, part := range parts {
						if suffix, counts := strings.CutPrefix(part, "#"); counts {
							part = strconv.Itoa(i) + suffix
						}
						args = append(args, part)
					}
				}
			case word == "$text":
				args = append(args, strings.Repeat(padding[:64], n))
			case word == "$zeros":
				chunks := slices.Repeat([][]byte{make([]byte, 64<<10)}, min(n/64+1, 8000))
				args = append(args, string(slices.Concat(rdb.LongStringPayload(nil, chunks)...)))
			default:
				args = append(args, variables.Replace(word))
			}
		}
		w.Array(len(args))
		for _, arg := range args {
			w.BulkString(arg)
		}
	}
	return w.Bytes()
}

// firstError sends a request on a new connection and discards its replies. It returns the first error in
// them or on the connection, or "".
func firstError(addr string, request []byte, replies int) (failure string) {
	conn, err := respclient.Dial("tcp", addr, 0)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(longTimeout))
	go conn.Write(request) // the node may reject it before its end
	for ; replies > 0; replies-- {
		line, err := conn.ReadLine()
		if err != nil {
			return cmp.Or(failure, err.Error())
		}
		text := line[1 : len(line)-2]
		switch n, _ := strconv.Atoi(text); {
		case line[0] == '-':
			failure = cmp.Or(failure, text)
		case line[0] == '*':
			replies += max(n, 0)
		case line[0] == '$' && n >= 0:
			if _, err := io.CopyN(io.Discard, conn, int64(n)+2); err != nil {
				return cmp.Or(failure, err.Error())
			}
		}
	}
	return failure
}
