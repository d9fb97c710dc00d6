//go:build valkey

package main

import "github.com/valkey-io/valkey-go"

const module = "github.com/valkey-io/valkey-go"

type (
	client  = valkey.Client
	options = valkey.ClientOption
	hooks   = valkey.PubSubHooks
	message = valkey.PubSubMessage
)

var (
	newClient = valkey.NewClient
	newScript = valkey.NewLuaScript
)
