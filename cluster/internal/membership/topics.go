package membership

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/system"
)

// The RPCs that this package sends. Package cluster registers their handlers.
var (
	TopicJoin           = rpc.NewTopic[api.JoinRequest, struct{}](rpc.KindJoin)
	TopicAddNode        = rpc.NewTopic[api.JoinRequest, struct{}](rpc.KindAddNode)
	TopicInvitation     = rpc.NewTopic[Invitation, system.Member](rpc.KindInvitation)
	TopicVoid           = rpc.NewTopic[VoidRequest, bool](rpc.KindVoid)
	TopicToken          = rpc.NewTopic[TokenRequest, struct{}](rpc.KindToken)
	TopicLeave          = rpc.NewTopic[LeaveRequest, struct{}](rpc.KindLeave)
	TopicDemote         = rpc.NewTopic[DemoteRequest, struct{}](rpc.KindDemote)
	TopicRemoved        = rpc.NewTopic[replica.View, struct{}](rpc.KindRemoved)
	TopicAnnounce       = rpc.NewTopic[system.Member, struct{}](rpc.KindAnnounce)
	TopicRelay          = rpc.NewTopic[system.Member, struct{}](rpc.KindRelay)
	TopicHello          = rpc.NewTopic[*struct{}, struct{}](rpc.KindHello)
	TopicSecrets        = rpc.NewTopic[secret.Update, uint64](rpc.KindSecrets)
	TopicPrepareVersion = rpc.NewTopic[uint64, struct{}](rpc.KindPrepareVersion)
)
