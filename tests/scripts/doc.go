// Package scripts has the script corpus: the replies of every command, written as sessions
// with redis-cli and recorded from a real Redis. The corpus runs on four targets: a Machine in
// memory, one node, three nodes whose leader changes or dies during the script, and the real
// Redis 7.2 (Valkey 8.0).
//
// A script is a file GROUP/TOPIC.txt. It begins with comment lines that say what it shows.
// Then come steps, with a blank line between them. A step is a command line, and below it the
// reply as redis-cli prints it:
//
//	# SET stores a string, whatever was there before.
//
//	SET k v
//	OK
//
//	b> GET k
//	"v"
//
// The command line is split as in redis-cli (quotes, \x00). It ends with the line on which the
// last quote is closed. It may begin with
//
//	b>        the client that sends it; each has its own connection; the default is a>
//	!3, !2    the protocol of this client from here on; it begins with 2
//	@sorted   the order does not matter: innermost arrays are sorted before comparing
//	@until    the command is repeated until the reply is the expected one (expiry)
//
// The reply may be a pattern instead of text, if it depends on time or chance:
//
//	~ \(integer\) 9\d   a regular expression (flag s), matched against the whole reply
//
// In a script with the mark @live, clients wait, and receive what they did not ask for:
//
//	a> BLPOP q 0
//	(waits)
//
//	b> RPUSH q x
//	(integer) 1
//
//	a<
//	1) "q"
//	2) "x"
//
// A line like a< sends nothing. It shows what this client receives next, after its reply or
// without any command: further replies, messages, invalidations. Command lines of one client
// that follow each other directly are sent together; the first reply comes below them, and
// each other one below an a< of its own. Nothing may arrive that the script does not show. An
// argument {a} stands for this client's id.
// The elements of pushes, which exist only in RESP3, are numbered 1> and not 1). In place of
// a reply there may be
//
//	(waits)     the server keeps the client waiting: CLIENT LIST says so
//	(closed)    the server has closed the connection; the client's next command opens another
//	(nothing)   neither
//
// Comment lines of the form "# @word reason" at the top of a file say where it runs:
//
//	@session    needs a server (MULTI, CLIENT ...), so the Machine in memory cannot run it
//	@live       clients wait or listen; it needs a server, and the leader must not change
//	@spread     of three nodes, a> is at the leader, b> and c> are at the others
//	@pinned     shows the state of a connection, so the leader must not change
//	@timed      a stall between two steps changes a reply, so a real server gets several attempts
//	@cluster    recorded from a Redis in cluster mode
//	@former     recorded from Redis 7.0.15, with the reason why we follow that version
//	@since 7.4  written by hand, because the recorded Redis is older
//	@differs    we differ from Redis on purpose: written by hand, with the reason
//
// Each script begins with empty databases and new connections. The command
//
//	go test -tags integration ./tests/scripts -run TestRedis -rewrite
//
// records the replies, and adds what else the clients of live scripts receive. All of it comes
// from the real Redis, and never from our server. Patterns stay.
package scripts
