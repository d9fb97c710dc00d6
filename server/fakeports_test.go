package server

import (
	"context"

	"github.com/raftkv/raftkv/cluster/api"
)

// The fake has no additional ports, change notifications or referrals.

func (f *fake) Ports(string) api.Ports                                { return api.Ports{} }
func (f *fake) Changed() <-chan struct{}                              { return nil }
func (f *fake) Refer(context.Context, []string, string, api.Referral) {}
func (f *fake) Referred(string) api.Referral                          { return api.NotReferred }
