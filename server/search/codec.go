package search

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// replyCodec carries a RESP reply without copying it.
type replyCodec struct{ api.Gob }

// EncodeResponse implements api.Codec.
func (replyCodec) EncodeResponse(response any, err error) ([]byte, error) {
	return response.([]byte), err
}

// DecodeResponse implements api.Codec.
func (replyCodec) DecodeResponse(body []byte, response any) error {
	*response.(*[]byte) = body
	return nil
}

// partCodec carries a groupResponse in gob. The body starts with the memory of the part (uvarint), so that
// the receiver can reserve it. If either node has no memory for the part, the response becomes an OOM error.
type partCodec struct {
	api.Gob
	machine *fsm.Machine
}

// How many times its size a part may take while gob grows and copies its buffers and slices.
const encodingCopies, decodingCopies = 4, 2

// EncodeResponse implements api.Codec.
func (c partCodec) EncodeResponse(response any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	meter, size := c.machine.NewMeter(), response.(groupResponse).Part.size()
	defer meter.Finish()
	if !meter.Reserve(encodingCopies * size) {
		response, size = groupResponse{Error: errNoMemory}, 0
	}
	body, err := api.AppendGob(binary.AppendUvarint(nil, uint64(size)), response)
	if len(body) >= api.MaxQuery {
		return nil, errPartTooLarge
	}
	return body, err
}

// DecodeResponse implements api.Codec.
func (c partCodec) DecodeResponse(body []byte, response any) error {
	size, n := binary.Uvarint(body)
	if n <= 0 || size > math.MaxInt32 {
		return errors.New("malformed response")
	}
	meter := c.machine.NewMeter()
	defer meter.Finish()
	if !meter.Reserve(decodingCopies * (int(size) + len(body))) {
		*response.(*groupResponse) = groupResponse{Error: errNoMemory}
		return nil
	}
	return c.Gob.DecodeResponse(body[n:], response)
}
