package service

// Init is the first process of a container whose command is a script. A shell passes no signal on
// to the server that it has started, and the container ends as soon as its first process exits.
type Init struct {
	Servers []string // the process names of the servers
}
