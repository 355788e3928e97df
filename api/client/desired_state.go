package client

import (
	"encoding/json"
	"hash/maphash"
	"slices"

	"lattice/app/wire"
)

var checksumSeed = maphash.MakeSeed()

// A desiredStateDecoder decodes the messages of one stream. Each has all assignments of the cell, although few have
// changed, so it only decodes those that the last message didn't have. The zero value is ready to use.
type desiredStateDecoder struct {
	last map[uint64]*wire.Assignment // by the checksum of their JSON
}

func (d *desiredStateDecoder) decode(line []byte) (wire.CellDesiredState, error) {
	var message struct {
		wire.CellDesiredState
		Assignments []json.RawMessage `json:"assigned"`
		Stopped     []json.RawMessage `json:"stopped"`
		Tasks       []json.RawMessage `json:"tasks"`
	}
	if err := json.Unmarshal(line, &message); err != nil {
		return wire.CellDesiredState{}, err
	}

	w := message.CellDesiredState
	w.Checksums = make(map[string]uint64, len(d.last))
	now := make(map[uint64]*wire.Assignment, len(d.last))
	lists := map[*[]wire.Assignment][]json.RawMessage{
		&w.Assignments: message.Assignments,
		&w.Stopped:     message.Stopped,
		&w.Tasks:       message.Tasks,
	}

	for list, texts := range lists {
		*list = slices.Grow(*list, len(texts))
		for _, text := range texts {
			sum := maphash.Bytes(checksumSeed, text)
			as := d.last[sum]
			if as == nil {
				as = new(wire.Assignment)
				if err := json.Unmarshal(text, as); err != nil {
					return wire.CellDesiredState{}, err
				}
			}

			now[sum] = as
			w.Checksums[as.ID] = sum
			*list = append(*list, *as)
		}
	}

	d.last = now
	return w, nil
}
