package config

// Remote holds the flags that a subcommand uses to connect to a running cluster.
type Remote struct {
	Node string `group:"addresses" default:"redis://127.0.0.1:6379" placeholder:"URL" type:"plain" help:"Any node of the cluster: HOST:PORT, redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS (default: 127.0.0.1:6379). The password may also be in REDISCLI_AUTH, where other users of this machine cannot read it."`
	ClientTLS
}

// ClientTLS holds a client's TLS files. The flag names match redis-cli.
type ClientTLS struct {
	CACert string `group:"addresses" name:"cacert" placeholder:"FILE" type:"plain" help:"CA certificates (PEM) that the server's is checked against (default: those of this machine). It switches to TLS."`
	Cert   string `group:"addresses" placeholder:"FILE" type:"plain" help:"Client certificate (PEM), if the server wants one."`
	Key    string `group:"addresses" placeholder:"FILE" type:"plain" help:"Private key of that certificate (PEM)."`
}
