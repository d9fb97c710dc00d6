package repair

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/spool"
)

// The RPCs that this package sends. Package cluster registers their handlers.
var (
	TopicAudit       = rpc.NewTopic[*struct{}, api.AuditReport](rpc.KindAudit)
	TopicDigest      = rpc.NewTopic[DigestRequest, DigestReply](rpc.KindDigest)
	TopicAuditResult = rpc.NewTopic[audit.Result, struct{}](rpc.KindAuditResult)
	TopicRebuild     = rpc.NewTopic[*struct{}, struct{}](rpc.KindRebuild)
	TopicSpool       = rpc.NewTopic[SpoolRequest, spool.Offer](rpc.KindSpool)
)
