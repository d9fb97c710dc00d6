//go:build !valkey

package main

import "github.com/redis/rueidis"

const module = "github.com/redis/rueidis"

type (
	client  = rueidis.Client
	options = rueidis.ClientOption
	hooks   = rueidis.PubSubHooks
	message = rueidis.PubSubMessage
)

var (
	newClient = rueidis.NewClient
	newScript = rueidis.NewLuaScript
)
