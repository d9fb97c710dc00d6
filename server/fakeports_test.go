package server

import "github.com/raftkv/raftkv/cluster/api"

// The fake has no additional ports or change notifications.

func (f *fake) Ports(string) api.Ports   { return api.Ports{} }
func (f *fake) Changed() <-chan struct{} { return nil }
