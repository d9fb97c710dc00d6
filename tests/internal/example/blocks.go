// Package example turns the examples in the README and the manual into shell scripts, so that tests
// can run them as if pasted into a shell.
//
// A page's code blocks run in order, in one shell and one empty directory. Every command must
// succeed, and must print any double-quoted text in its trailing comment. An HTML comment directly
// above a block changes how it runs:
//
//	<!-- background -->              a server, which keeps running during later blocks
//	<!-- background until "text" --> the same, and the next block waits for that output
//	<!-- first: command -->          a step that the prose describes, such as `stop kv1`
//	<!-- run: go -->                 a Go program
//	<!-- run: java -->               a Java program with the class Example, compiled without warnings
//	<!-- run: spring -->             the properties of the tests' Spring Boot application
//	<!-- not run: reason -->         not run
package example

import (
	"fmt"
	"regexp"
	"strings"
)

// Block is a fenced code block.
type Block struct {
	Line     int // line number of the first code line
	Language string
	Text     string
	Mark     string // text of the HTML comment above the block
}

// Blocks returns the code blocks of a page.
func Blocks(page string) ([]Block, error) {
	var blocks []Block
	var open *Block
	mark := ""
	for i, line := range strings.Split(page, "\n") {
		fence, isFence := strings.CutPrefix(line, "```")
		switch {
		case open != nil && isFence:
			blocks = append(blocks, *open)
			open = nil
		case open != nil:
			open.Text += line + "\n"
		case isFence:
			open = &Block{Line: i + 2, Language: fence, Mark: mark}
			mark = ""
		case strings.Contains(line, "```"):
			return nil, fmt.Errorf("line %d: a block begins in the middle of the line", i+1)
		default:
			mark = comment(line)
		}
	}
	if open != nil {
		return nil, fmt.Errorf("line %d: the block has no end", open.Line)
	}
	return blocks, nil
}

// comment returns the text of a line that is only an HTML comment, or "".
func comment(line string) string {
	text, ok := strings.CutPrefix(line, "<!-- ")
	text, ended := strings.CutSuffix(text, " -->")
	if !ok || !ended {
		return ""
	}
	return text
}

// quoted matches the expected output in a trailing comment.
var quoted = regexp.MustCompile(`(?m)\s(?:#|//) .*?"([^"]+)"`)

// Prints returns the output that the block must print, in order.
func (b *Block) Prints() (texts []string) {
	for _, m := range quoted.FindAllStringSubmatch(b.Text, -1) {
		texts = append(texts, m[1])
	}
	return texts
}
