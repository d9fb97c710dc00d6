package membership

import (
	"context"
	"encoding/json"
	"errors"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// homeRequest is a request to the home group, which keeps the join tokens of all groups. With neither field set, it
// lists the tokens.
type homeRequest struct {
	Change *TokenRequest `json:",omitempty"`
	Claim  *system.Claim `json:",omitempty"`
}

type homeResponse struct {
	Required bool
	Unspent  []system.Token `json:",omitempty"`
	Rejected string         `json:",omitempty"` // why the claim failed
}

// askHome sends a request to the home group. asked is false if this group keeps its own tokens: it is the
// home group, it has not been added yet, or the home group runs an older binary.
func (t *Tokens) askHome(ctx context.Context, r homeRequest) (response homeResponse, asked bool, err error) {
	if s := t.Machine.Shards(); s.IsHome() || s.Status == shard.Waiting {
		return response, false, nil
	}
	text, err := json.Marshal(r)
	if err == nil {
		text, err = t.AskGroup(ctx, shard.Home, text)
	}
	switch {
	case errors.Is(err, api.ErrUnknownTopic):
		return response, false, nil
	case err == nil:
		err = json.Unmarshal(text, &response)
	}
	return response, true, err
}

// dropInOtherGroups drops the tokens that other groups created before they were added. A group that is down
// keeps requiring them.
func (t *Tokens) dropInOtherGroups(ctx context.Context) {
	s := t.Machine.Shards()
	if !s.Sharded() {
		return
	}
	text, _ := json.Marshal(homeRequest{Change: &TokenRequest{Off: true}}) // cannot fail for these types
	var wg sync.WaitGroup
	for _, g := range s.Groups {
		if g.Name != s.Self && g.Name != shard.Home {
			wg.Go(func() { _, _ = t.AskGroup(ctx, g.Name, text) })
		}
	}
	wg.Wait()
}

// HandleGroup answers AskGroup on a leader. A group that is not listed may check tokens, but not change them.
func (t *Tokens) HandleGroup(ctx context.Context, listed bool, request []byte) ([]byte, error) {
	var r homeRequest
	var response homeResponse
	err := json.Unmarshal(request, &r)
	switch {
	case err != nil:
	case r.Claim != nil:
		response, err = t.handleClaim(ctx, *r.Claim)
	case r.Change != nil && !listed:
		err = api.Refusef("run this command on a node of the home group")
	case r.Change != nil:
		err = t.HandleToken(ctx, *r.Change)
	default:
		response.Unspent, response.Required, err = t.List(ctx)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(response)
}

// handleClaim checks a claim, and spends its token if it names a directory. It is idempotent.
func (t *Tokens) handleClaim(ctx context.Context, c system.Claim) (homeResponse, error) {
	if err := t.claimMu.Lock(ctx); err != nil {
		return homeResponse{}, err
	}
	defer t.claimMu.Unlock()
	if _, err := t.Reader.LeaderBarrier(ctx); err != nil {
		return homeResponse{}, err
	}
	for { // checks again after the commit, because another leader may have added a receipt first
		stored, required := t.Machine.Tokens()
		if !required {
			return homeResponse{}, nil
		}
		var receipt *system.Token
		err := t.Machine.CheckToken(c.Hash, t.Clock.Now())
		if err == nil {
			receipt, err = c.Receipt(stored)
		}
		switch {
		case err != nil:
			return homeResponse{Required: true, Rejected: err.Error()}, nil
		case receipt == nil:
			return homeResponse{Required: true}, nil
		}
		if err := t.Proposer.ProposeSystem(ctx, system.TokenAdd(*receipt, t.Clock.Now())); err != nil {
			return homeResponse{}, err
		}
	}
}

// claim presents a node's token to the home group, and spends it unless dir is empty. granted is false if the
// cluster has no groups, or the home group requires no token.
func (t *Tokens) claim(ctx context.Context, a admission, dir string) (granted bool, err error) {
	s := t.Machine.Shards()
	if s == nil || !a.needsToken() {
		return false, nil
	}
	c := system.Claim{Hash: a.hash(), Node: s.Self + "/" + a.ID, Dir: dir}
	var response homeResponse
	if s.IsHome() {
		response, err = t.handleClaim(ctx, c)
	} else if response, _, err = t.askHome(ctx, homeRequest{Claim: &c}); err != nil {
		err = api.Refusef("the home group decides which nodes may join (%v); this node joins when it is back", err)
	}
	if response.Rejected != "" {
		err = t.reject(a, errors.New(response.Rejected))
	}
	return response.Required, err
}
