package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"os/signal"
	"strings"
	"syscall"

	"github.com/raftkv/raftkv/cmd/internal/client"
	"github.com/raftkv/raftkv/cmd/internal/config"
	"github.com/raftkv/raftkv/server/certs"
)

const passwordVariable = "REDISCLI_AUTH"

// nodeAddress returns the address and credentials that r selects. --config supplies what the other
// flags and REDISCLI_AUTH leave open.
func nodeAddress(r config.Remote, env environment) (client.Address, error) {
	return resolveAddress(r, env, r.ConfigFile != "")
}

// localNodeAddress is like nodeAddress, but without --node it also uses a node's environment
// variables, so that the command needs no flags in the node's container. Commands that copy data do
// not, because a stray variable would silently select another cluster.
func localNodeAddress(r config.Remote, env environment) (client.Address, error) {
	return resolveAddress(r, env, r.ConfigFile != "" || r.Node == "")
}

func resolveAddress(r config.Remote, env environment, useSettings bool) (client.Address, error) {
	a, err := client.Parse(r.Node)
	if err != nil {
		return a, config.Usagef("--node: %v", err)
	}
	if a.DB > 0 {
		return a, config.Usagef("--node: the URL must not select a database")
	}
	if useSettings {
		hasPassword := a.User != "" || a.Password != "" || env.get(passwordVariable) != ""
		own, err := config.ReadAccess(r.ConfigFile, env.environ, !hasPassword)
		if err != nil {
			return a, err
		}
		if r.Node == "" {
			a.Network, a.Host, a.Aliases = own.Network, own.Addr, client.Aliases{Announced: own.Advertised, CertFile: own.ServerCert}
		}
		a.Password = cmp.Or(a.Password, string(own.Password))
		if own.UseTLS && a.Network == "tcp" {
			a.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
			if r.CACert == "" && r.CACertDir == "" {
				r.CACert, r.CACertDir = own.CACert, own.CACertDir
			}
			if r.Cert == "" && r.Key == "" {
				r.Cert, r.Key, r.KeyPass = own.Cert, own.Key, own.KeyPass
			}
		}
	}
	return withCredentials(a, r.ClientTLS, passwordVariable, env)
}

// withCredentials adds the TLS files to a and, if a has no password, takes it from the given
// environment variable.
func withCredentials(a client.Address, files config.ClientTLS, variable string, env environment) (_ client.Address, err error) {
	a.Password, a.PasswordVariable = cmp.Or(a.Password, env.get(variable)), variable
	if (files.Cert == "") != (files.Key == "") {
		return a, config.Usagef("a client certificate and its key must be given together")
	}
	if files != (config.ClientTLS{}) {
		log := slog.New(slog.NewTextHandler(env.stderr, nil))
		a.TLS, err = certs.ClientConfig(certs.Files{Cert: files.Cert, Key: files.Key, CA: files.CACert, CADir: files.CACertDir, KeyPass: string(files.KeyPass)}, log)
	}
	return a, err
}

// signalContext returns a context that is canceled by SIGINT or SIGTERM.
func signalContext() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
}

// get returns the value of an environment variable, or "" if it is unset.
func (env environment) get(name string) string {
	for _, v := range env.environ {
		if value, is := strings.CutPrefix(v, name+"="); is && value != "" {
			return value
		}
	}
	return ""
}
