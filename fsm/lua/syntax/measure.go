package syntax

// Measure scans a script without building its tree. It returns the number of tokens, and a bound on the length of a chain
// of operators and suffixes, which determines the depth of the tree.
func Measure(source []byte) (tokens, chain int) {
	l := lexer{source: string(source)}
	// length is the length of the current chain, and starts holds its value at each bracket that is still open.
	starts, length := []int{0}, 0
	for t := l.next(); t.kind != eof && len(starts) <= 2*maxLevels; t = l.next() {
		switch last := len(starts) - 1; t.kind {
		case "(", "[", "{":
			length++
			starts = append(starts, length)
		case ")", "]", "}":
			length, starts = starts[last], starts[:max(last, 1)]
		case ",", ";", "=", "local", "if", "then", "else", "do", "return":
			length = starts[last]
		case tokenName, tokenNumber:
		default:
			length++
		}
		tokens, chain = tokens+1, max(chain, length)
	}
	return tokens, chain
}
