package live

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// names lists the clients. The first never blocks or subscribes, so it can always serve the others.
var names = []string{"a", "b", "c", "d", "e"}

// generator generates the command lines of one script.
type generator struct {
	*rand.Rand
	themes  []theme
	listen  bool // some clients subscribe
	clients map[string]*client
	entry   int // the number of the latest stream entry
}

// client is the generator's view of a client.
type client struct {
	protoSet bool // its protocol is chosen
	proto    int
	channels []string // "SUBSCRIBE news"
}

// makeLines returns the lines of the script with the given number.
func makeLines(seed, number uint64) []string {
	m := &generator{Rand: rand.New(rand.NewPCG(seed, number)), clients: map[string]*client{}}
	for _, name := range names {
		m.clients[name] = &client{proto: 2 + m.IntN(2)}
	}
	m.themes = slices.Clone(themes)
	m.Shuffle(len(m.themes), func(i, j int) { m.themes[i], m.themes[j] = m.themes[j], m.themes[i] })
	m.themes = m.themes[:1+m.IntN(len(m.themes))]
	m.listen = m.IntN(3) == 0
	var lines []string
	for range 10 + m.IntN(50) {
		lines = append(lines, m.next()...)
	}
	return append(lines, "a> DEBUG DIGEST")
}

// next returns one command or transaction of a random client.
func (m *generator) next() []string {
	name := names[0]
	if m.IntN(5) > 1 {
		name = names[1+m.IntN(len(names)-1)]
	}
	c := m.clients[name]
	switch {
	case name != names[0] && m.listen && (c.subscribedRESP2() || m.IntN(4) == 0):
		return []string{m.line(name, c.subscription(m))}
	case name != names[0] && m.IntN(3) > 0:
		return []string{m.command(name, m.theme().await)}
	case m.IntN(6) == 0:
		return m.transaction(name)
	case name == names[0] && m.IntN(12) == 0: // other clients may be blocked and would run it much later
		return []string{m.command(name, others)}
	}
	return m.any(name)
}

// subscribedRESP2 reports whether the client is limited to subscription commands.
func (c *client) subscribedRESP2() bool { return c.proto == 2 && len(c.channels) > 0 }

// subscription subscribes or unsubscribes. A client has at most one pattern, because Redis does not
// order patterns.
func (c *client) subscription(m *generator) string {
	if len(c.channels) > 0 && m.IntN(2) == 0 {
		i := m.IntN(len(c.channels))
		kind, channel, _ := strings.Cut(c.channels[i], "SUBSCRIBE")
		c.channels = slices.Delete(c.channels, i, i+1)
		return kind + "UNSUBSCRIBE" + channel
	}
	one := m.pick("SUBSCRIBE news", "SUBSCRIBE sport", "PSUBSCRIBE n*", "SSUBSCRIBE news")
	if !slices.Contains(c.channels, one) {
		c.channels = append(c.channels, one)
	}
	return one
}

func (m *generator) transaction(name string) []string {
	lines := []string{m.line(name, "MULTI")}
	for range 1 + m.IntN(4) {
		lines = append(lines, m.any(name)...)
	}
	if m.IntN(4) == 0 {
		lines = append(lines, m.command(name, m.theme().await))
	}
	return append(lines, m.line(name, m.pick("EXEC", "EXEC", "EXEC", "EXEC", "DISCARD")))
}

// any returns a non-blocking command, with any that must precede it.
func (m *generator) any(name string) []string {
	switch n := m.IntN(20); {
	case n < 10:
		return withNewDestination(m.command(name, m.theme().fill))
	case n < 14:
		return []string{m.command(name, m.theme().take)}
	case m.listen && n < 18:
		return []string{m.command(name, published)}
	}
	return []string{m.command(name, general)}
}

// storeCommand matches a line that stores a result. Its groups are the client with its protocol, and the destination.
var storeCommand = regexp.MustCompile(`^(\w+> (?:!3 )?).*STORE (\w+)`)

// withNewDestination deletes the key in which a line stores its result. If the result replaced a value of another type,
// Redis would leave the clients that are blocked on the key waiting, while RaftKV serves them.
func withNewDestination(line string) []string {
	if match := storeCommand.FindStringSubmatch(line); match != nil {
		return []string{match[1] + "DEL " + match[2], line}
	}
	return []string{line}
}

func (m *generator) theme() *theme { return &m.themes[m.IntN(len(m.themes))] }

func (m *generator) pick(from ...string) string { return from[m.IntN(len(from))] }

// command instantiates a random template.
func (m *generator) command(name string, from []string) string {
	words := strings.Fields(m.pick(from...))
	keys := m.theme().keys
	for _, t := range m.themes { // mostly keys of the command's type
		if slices.Equal(t.fill, from) || slices.Equal(t.take, from) || slices.Equal(t.await, from) {
			keys = t.keys
		}
	}
	for i, word := range words {
		switch word {
		case "K":
			if words[i] = m.pick(keys...); m.IntN(25) == 0 {
				words[i] = m.pick(m.theme().keys...)
			}
		case "V":
			words[i] = m.pick("1", "2", "3", "4", "5", "6")
		case "NEW":
			m.entry++
			words[i] = fmt.Sprint(m.entry, "-1")
		case "OLD":
			words[i] = fmt.Sprint(m.IntN(m.entry+1), "-1")
		case "{x}":
			other := names[1+m.IntN(len(names)-1)]
			if words[1] == "KILL" {
				m.clients[other] = &client{proto: 2 + m.IntN(2)}
			}
			words[i] = "{" + other + "}"
		}
	}
	return m.line(name, strings.Join(words, " "))
}

// line formats a client's command. The client's first command also selects its protocol.
func (m *generator) line(name, command string) string {
	if c := m.clients[name]; !c.protoSet {
		c.protoSet = true
		if c.proto == 3 {
			command = "!3 " + command
		}
	}
	return name + "> " + command
}
