package server

// Expected replies and log messages. Most match Redis exactly.
const (
	errNoKeyPerm = "NOPERM No permissions to access a key"
	changedRules = "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: "
	errHelloNoAuth   = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
	errClientName    = "ERR Client names cannot contain spaces, newlines or special characters."
	errTokenTTL      = "ERR a join token's time to live must be between 1 and 2592000 seconds"
	insteadReplicaOf = "the cluster decides who leads; use RAFT.TRANSFER to change the leader and RAFT.JOIN to add a node"
	errDebugDenied   = "ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a local connection, " +
		"otherwise you need to set this option in the configuration file, and then restart the server."
	errPopulateQueued = "ERR DEBUG POPULATE is not available inside a transaction: it writes separate log entries, which the transaction would not see"
	errReloadNothing  = "ERR DEBUG RELOAD takes no options here: it always replaces the whole state, or there would be data that is not in the log"
	errPanic          = "ERR internal error, see the server's log"
	errWaitOnFollower = "ERR WAIT cannot be used with replica instances. Please also note that since Redis 4.0 if a replica is configured to be writable (which is not the default) writes to replicas are just local and are not propagated."
	errCannotStop     = "ERR SHUTDOWN is not available: this server cannot end its process"
	errSlowlogCount   = "ERR count should be greater than or equal to -1"
	errNoKeyArguments = "ERR The command has no key arguments"
	errCommandArity   = "ERR Invalid number of arguments specified for command"
	errNoSuchCommand  = "ERR Invalid command specified"
	cutOverLimit      = "Client scheduled to be closed ASAP for overcoming of output buffer limits."
)
