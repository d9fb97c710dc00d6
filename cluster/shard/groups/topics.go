package groups

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/shard"
)

// The topics that any group's leader answers.
var (
	topicMap     = newTopic[mapMessage, mapMessage]("map")
	topicReport  = newTopic[reportRequest, report]("report")
	topicSurvey  = newTopic[shard.Table, survey]("survey")             // the group's sizes and resources, to check a plan
	topicIsOpen  = newTopic[uint64, bool]("is-open")                   // whether the move with an ID may still complete
	topicResend  = newTopic[shard.Table, struct{}]("resend")           // send the kept copies of some slots
	topicHold    = newTopic[api.HoldKind, struct{}]("hold")            // delay moves during a scan
	topicStop    = newTopic[uint64, struct{}]("stop")                  // delay moves until the directory is newer than a revision
	topicDown    = newTopic[struct{}, []string]("down")                // the groups that are down
	topicUsers   = newTopic[usersRequest, usersResponse]("lost-users") // whether a recovered home group has lost changes to the users
	topicSupport = newTopic[struct{}, api.VersionSupport]("version-support")
	topicRaise   = newTopic[uint64, struct{}]("raise-version")
	topicSecrets = newTopic[secret.Update, uint64]("secrets") // see Secrets.Distribute
)

// The topics that the home group's leader answers.
var (
	topicJoin    = newTopic[string, uint64]("join")            // a Raft address; returns the new revision
	topicChange  = newTopic[api.GroupChange, uint64]("change") // returns the new revision
	topicUpgrade = newTopic[bool, api.Upgrade]("upgrade")      // true for a dry run
	topicRotate  = newTopic[struct{}, struct{}]("rotate-secret")
)

// topicPackedSurvey is topicSurvey for a group that accepts packed tables.
var topicPackedSurvey = newTopic[shard.PackedTable, survey](topicSurvey.Name)

// topicStep carries a step of a move to its target. It is binary, because it holds keys; see encodeStep.
const topicStep = "step"

func newTopic[Q, A any](name string) api.Topic[Q, A] {
	return api.NewTopic[Q, A](name, api.GroupJSON{})
}
