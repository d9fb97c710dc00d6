// Package scripts holds the script corpus: redis-cli sessions that cover every command, with
// replies recorded from a real Redis. The corpus runs on four targets: an in-memory Machine, one
// node, three nodes whose leader changes or dies mid-script, and a real server, by default Redis 7.2
// (Valkey 8.0).
//
// A script is a file GROUP/TOPIC.txt. It starts with a comment that describes it, followed by
// steps separated by blank lines. A step is a command line and its reply in redis-cli format:
//
//	# SET stores a string, whatever was there before.
//
//	SET k v
//	OK
//
//	b> GET k
//	"v"
//
// Command lines are split as in redis-cli (quotes, \x00) and continue until the last quote is
// closed. They accept these prefixes:
//
//	b>        the sending client, each with its own connection; the default is a>
//	!3, !2    the client's RESP version from here on; the default is 2
//	@sorted   sort the innermost arrays before comparing
//	@until    repeat the command until the reply matches (for expiry)
//
// A reply that depends on time or randomness can be a pattern:
//
//	~ \(integer\) 9\d   a regular expression (flag s), matched against the whole reply
//
// In a script marked @live, clients can block and receive unsolicited messages:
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
// A line such as a< sends nothing and shows what the client receives next: a further reply, a
// message or an invalidation. Consecutive command lines of one client are pipelined; the first
// reply follows them, and each further reply follows its own a<. The script must account for
// everything that arrives. The argument {a} stands for the ID of client a. Elements of RESP3
// pushes are numbered 1> instead of 1). These placeholders can replace a reply:
//
//	(waits)     the client is blocked, according to CLIENT LIST
//	(closed)    the server closed the connection; the client's next command reconnects
//	(nothing)   no reply, and the client is neither blocked nor disconnected
//
// Header comments of the form "# @word reason" control where a script runs:
//
//	@session    needs a server (MULTI, CLIENT ...), so the in-memory Machine skips it
//	@live       clients block or subscribe; needs a server and a stable leader
//	@spread     on three nodes, a> connects to the leader, and b> and c> to the followers
//	@pinned     depends on connection state, so the leader must not change
//	@timed      a stall between steps changes a reply, so real servers get several attempts
//	@cluster    recorded from a Redis in cluster mode
//	@former     recorded from Redis 7.0.15; the reason explains why RaftKV follows that version
//	@since 7.4  recorded from a newer server: Redis 7.4, Redis 8.8 (8.x) or Valkey 9.1 (valkey-x)
//	@module bf  recorded from a server with that module (ReJSON: valkey-json), given by -module bf=PATH
//	@differs    not recorded, because RaftKV differs on purpose; the reason is required
//
// Each script starts with empty databases and new connections. The command
//
//	go test -tags integration ./tests/scripts -run TestRedis -rewrite
//
// records the replies, and any other data that the clients of live scripts receive. It always
// records from the real Redis, never from RaftKV, and leaves patterns unchanged.
package scripts
