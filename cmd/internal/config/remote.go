package config

// Remote holds the flags that a subcommand uses to connect to a running cluster.
type Remote struct {
	Node string `group:"addresses" default:"redis://127.0.0.1:6379" placeholder:"URL" type:"plain" help:"Any node of the cluster: HOST:PORT, redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS (default: 127.0.0.1:6379). The password can also be set in REDISCLI_AUTH, which other local users cannot read."`
	ClientTLS
}

// ClientTLS holds a client's TLS files. The flag names match redis-cli.
type ClientTLS struct {
	CACert string `group:"addresses" name:"cacert" placeholder:"FILE" type:"plain" help:"CA certificates (PEM) for verifying the server (default: the system roots). Setting it enables TLS."`
	Cert   string `group:"addresses" placeholder:"FILE" type:"plain" help:"Client certificate (PEM), if the server requires one."`
	Key    string `group:"addresses" placeholder:"FILE" type:"plain" help:"Private key of --cert (PEM)."`
}
