package example

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/tests/support/executable"
)

// Ports holds the first of four consecutive free ports for each protocol. They replace the ports
// that the pages use: 6379 to 6382, 8080 to 8083 and 8000 to 8003.
type Ports struct{ RESP, HTTP, Raft int }

var (
	machine  = regexp.MustCompile(`10\.0\.0\.([123]|\$n):(6379|8080|8000)\b`)
	host     = regexp.MustCompile(`-h 10\.0\.0\.([123])\b`)
	nameOnly = regexp.MustCompile(`\b10\.0\.0\.[123]\b`)
	port     = regexp.MustCompile(`\b(6379|638[0129]|639[01]|808[0123]|800[0123])\b`)
)

// Move rewrites the addresses in text to free loopback ports. Host 10.0.0.n gets the nth port of
// each range, where n is 1, 2, 3 or the shell variable $n.
func (p Ports) Move(text string) string {
	text = machine.ReplaceAllStringFunc(text, func(s string) string {
		m := machine.FindStringSubmatch(s)
		return "127.0.0.1:" + p.next(m[2], m[1])
	})
	text = host.ReplaceAllStringFunc(text, func(s string) string {
		return "-h 127.0.0.1 -p " + p.next("6379", host.FindStringSubmatch(s)[1])
	})
	text = nameOnly.ReplaceAllString(text, "127.0.0.1")
	return port.ReplaceAllStringFunc(text, func(s string) string { return strconv.Itoa(p.moved(s)) })
}

// next returns the port for host 10.0.0.n, still in the default range.
func (p Ports) next(port, n string) string {
	if n == "$n" {
		return "$((" + port + " + n - 1))"
	}
	base, _ := strconv.Atoi(port) // the patterns match only digits
	i, _ := strconv.Atoi(n)
	return strconv.Itoa(base + i - 1)
}

func (p Ports) moved(port string) int {
	n, _ := strconv.Atoi(port)
	switch {
	case n < 8000:
		return p.RESP + n - 6379
	case n < 8080:
		return p.Raft + n - 8000
	}
	return p.HTTP + n - 8080
}

// address matches the host of a URL, or an IP address.
var address = regexp.MustCompile(`https?://([^/:\s"']+)|\b((?:\d{1,3}\.){3}\d{1,3})\b`)

// RemoteAddress returns the first non-local address in text, or "".
func RemoteAddress(text string) string {
	for _, m := range address.FindAllStringSubmatch(text, -1) {
		if found := m[1] + m[2]; found != "127.0.0.1" && found != "0.0.0.0" && found != "localhost" {
			return found
		}
	}
	return ""
}

// Programs holds the paths of the binaries that the examples call.
type Programs struct{ RaftKV, RedisCLI, RedisServer, Curl, Make, Module string }

// WriteTools writes wrapper scripts to dir, which goes first in the examples' PATH:
//   - raftkv records its PID for `stop NODE-ID`, passes the test ports and long timeouts to
//     run-local, and passes --yes to recover;
//   - redis-cli and curl fail on an error reply, and redis-cli defaults to the test port;
//   - redis-server runs redis-check-rdb under that name, which makes it a server;
//   - make runs the Makefile's recipe with the binary that the test built.
func (p Ports) WriteTools(dir string, programs Programs) error {
	for name, script := range map[string]string{
		"raftkv": fmt.Sprintf(`case $1 in
run-local) set -- "$@" --port %d --http-port %d --raft-port %d --network wan ;;
recover) set -- "$@" --yes ;;
*) echo $$ > "$(printf '%%s\n' "$@" | sed -n '/^--node-id$/{n;p;}').pid" ;;
esac
exec %s "$@"`, p.RESP, p.HTTP, p.Raft, programs.RaftKV),
		"stop": `pid=$(cat "$1.pid") && kill "$pid" && while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done`,
		"redis-cli": fmt.Sprintf(`case " $*" in *" -p "*) ;; *) set -- -p %d "$@" ;; esac
exec %s -e "$@"`, p.RESP, programs.RedisCLI),
		"redis-server": "exec bash -c 'exec -a redis-server \"$0\" \"$@\"' " + programs.RedisServer + ` "$@"`,
		"curl":         "exec " + programs.Curl + ` -sS --fail-with-body "$@"`,
		"make": fmt.Sprintf(`%s -s -n -C %s "$@" PORT=%d HTTP_PORT=%d RAFT_PORT=%d | sed '/ build /d' > make.sh
exec sh make.sh`, programs.Make, programs.Module, p.RESP, p.HTTP, p.Raft),
	} {
		if err := executable.Write(filepath.Join(dir, name), "#!/bin/sh\n"+script+"\n"); err != nil {
			return err
		}
	}
	return nil
}

// Script joins a page's blocks into a shell script that prints each block's line number and stops
// at the first failure.
func (p Ports) Script(blocks []Block) (string, error) {
	var b strings.Builder
	b.WriteString("set -e -o pipefail\n")
	for i, block := range blocks {
		kind, until, err := block.kind()
		if err != nil {
			return "", err
		}
		if kind == notRun {
			continue
		}
		text := p.Move(block.Text)
		if found := RemoteAddress(text); found != "" {
			return "", fmt.Errorf("line %d: %s is not this machine: use 127.0.0.1, localhost or 10.0.0.1 to 10.0.0.3, or mark the block as not run", block.Line, found)
		}
		fmt.Fprintf(&b, "\necho '%s%d'\n", lineMark, block.Line)
		switch kind {
		case background:
			fmt.Fprintf(&b, "{\n%s} > server%d.log 2>&1 &\n", text, i)
			if until != "" {
				fmt.Fprintf(&b, "while ! grep -q '%s' server%d.log; do kill -0 $! || { cat server%d.log; exit 1; }; sleep 0.05; done\n", until, i, i)
			}
		case goProgram:
			fmt.Fprintf(&b, "mkdir block%d\ncat > block%d/main.go <<'END OF BLOCK'\n%sEND OF BLOCK\n(file=$PWD/block%d/main.go; cd \"$MODULE\"; go run \"$file\")\n", i, i, text, i)
		case javaProgram:
			fmt.Fprintf(&b, "cat > Example.java <<'END OF BLOCK'\n%sEND OF BLOCK\n", text)
			b.WriteString("javac -Xlint:all -Werror -proc:none Example.java\njava Example\n")
		case springProperties:
			fmt.Fprintf(&b, "cat > application.properties <<'END OF BLOCK'\n%sEND OF BLOCK\njava programs.SpringApp\n", text)
		default:
			if first, ok := strings.CutPrefix(block.Mark, "first: "); ok {
				b.WriteString(first + "\n")
			}
			b.WriteString(text)
		}
	}
	return b.String(), nil
}

// lineMark precedes a block's line number in the output.
const lineMark = "== line "

// Check returns an error unless the block printed what its comments quote. output is that of the
// whole script.
func (b *Block) Check(output string) error {
	if kind, _, err := b.kind(); err != nil || kind == notRun {
		return err
	}
	_, printed, _ := strings.Cut(output, lineMark+strconv.Itoa(b.Line)+"\n")
	printed, _, _ = strings.Cut(printed, lineMark)
	for _, want := range b.Prints() {
		_, after, ok := strings.Cut(printed, want)
		if !ok {
			return fmt.Errorf("line %d: the block does not print %q, but\n%s", b.Line, want, printed)
		}
		printed = after
	}
	return nil
}

type kind int

const (
	plain kind = iota
	background
	goProgram
	javaProgram
	springProperties
	notRun
)

// kind parses the block's mark.
func (b *Block) kind() (k kind, until string, err error) {
	switch {
	case strings.HasPrefix(b.Mark, "not run: ") && len(b.Mark) > len("not run: "):
		return notRun, "", nil
	case b.Mark == "background":
		return background, "", nil
	case strings.HasPrefix(b.Mark, `background until "`):
		return background, strings.Trim(strings.TrimPrefix(b.Mark, "background until "), `"`), nil
	case b.Mark == "run: go" && b.Language == "go":
		return goProgram, "", nil
	case b.Mark == "run: java" && b.Language == "java":
		return javaProgram, "", nil
	case b.Mark == "run: spring" && b.Language == "properties":
		return springProperties, "", nil
	case (b.Mark == "" || strings.HasPrefix(b.Mark, "first: ")) && (b.Language == "" || b.Language == "sh"):
		return plain, "", nil
	}
	return 0, "", fmt.Errorf("line %d: a block of %q marked %q is neither run nor marked as not run: see the comment of package tests/internal/example", b.Line, b.Language, b.Mark)
}
