package logs

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"

	"lattice/app"
)

// A block on disk consists of:
//
//	header       with a checksum of itself and the checkpoints
//	checkpoints  of the containers that have lines in it
//	filter       see bloom.go; empty in a head
//	payload      the texts, then their metadata (see builder); compressed if there is a filter
const (
	blockVersion = 1
	headerBytes  = 92
	blockBytes   = 128 << 10 // a head of this size becomes a compressed block
	maxPayload   = 1 << 30
)

var errDamaged = errors.New("damaged block")

// A summary describes consecutive lines of an app. Times are nanoseconds since 1970.
type summary struct {
	FirstID, LastID      uint64
	Before, Lines        uint64 // the number of the app's lines before this block, and in this block
	MinAt, MaxAt         int64
	MinSortAt, MaxSortAt int64
}

// extend adds the lines of next, which follow the lines of s.
func (s *summary) extend(next summary) {
	switch {
	case s.Lines == 0:
		*s = next
	case next.Lines > 0:
		s.LastID = next.LastID
		s.Lines = s.Lines + next.Lines
		s.MinAt = min(s.MinAt, next.MinAt)
		s.MaxAt = max(s.MaxAt, next.MaxAt)
		s.MinSortAt = min(s.MinSortAt, next.MinSortAt)
		s.MaxSortAt = max(s.MaxSortAt, next.MaxSortAt)
	}
}

type header struct {
	summary
	checkpointBytes, filterBytes, payloadBytes uint32
	textBytes                                  uint32 // uncompressed
	payloadSum                                 uint32
}

func (h header) filterOffset() int64  { return headerBytes + int64(h.checkpointBytes) }
func (h header) payloadOffset() int64 { return h.filterOffset() + int64(h.filterBytes) }
func (h header) size() int64          { return h.payloadOffset() + int64(h.payloadBytes) }

var le = binary.LittleEndian

// put writes h to the beginning of a block that is complete otherwise.
func (h header) put(block []byte) {
	p := block[:4]
	for _, v := range []uint32{blockVersion, h.checkpointBytes, h.filterBytes, h.payloadBytes, h.textBytes, h.payloadSum} {
		p = le.AppendUint32(p, v)
	}

	for _, v := range []uint64{
		h.FirstID, h.LastID, h.Before, h.Lines, uint64(h.MinAt), uint64(h.MaxAt), uint64(h.MinSortAt), uint64(h.MaxSortAt),
	} {
		p = le.AppendUint64(p, v)
	}
	le.PutUint32(block, crc32.ChecksumIEEE(block[4:h.filterOffset()]))
}

// parseHeader returns the header at the beginning of p, without verifying the checksum. The result is false if the
// block isn't within room bytes.
func parseHeader(p []byte, room int64) (header, bool) {
	if len(p) < headerBytes || le.Uint32(p[4:]) != blockVersion {
		return header{}, false
	}
	u32 := func(i int) uint32 { return le.Uint32(p[8+4*i:]) }
	u64 := func(i int) uint64 { return le.Uint64(p[28+8*i:]) }
	h := header{summary{u64(0), u64(1), u64(2), u64(3), int64(u64(4)), int64(u64(5)), int64(u64(6)), int64(u64(7))},
		u32(0), u32(1), u32(2), u32(3), u32(4)}
	return h, h.size() <= room
}

// readHeader reads the header and checkpoints of a block in a file of the given size.
func readHeader(r io.ReaderAt, offset, size int64) (header, []checkpoint, error) {
	p := make([]byte, min(headerBytes, size-offset))
	if _, err := r.ReadAt(p, offset); err != nil {
		return header{}, nil, err
	}

	h, ok := parseHeader(p, size-offset)
	if !ok {
		return h, nil, errDamaged
	}

	p = make([]byte, h.filterOffset())
	if _, err := r.ReadAt(p, offset); err != nil {
		return h, nil, err
	}
	if le.Uint32(p) != crc32.ChecksumIEEE(p[4:]) {
		return h, nil, errDamaged
	}

	var all []checkpoint
	for d := (decoder{rest: p[headerBytes:]}); len(d.rest) > 0; {
		all = append(all, checkpoint{d.text(""), d.number(), [3]uint64{d.number(), d.number(), d.number()}, int64(d.number()), d.number()})
	}
	return h, all, nil
}

// compress appends src to dst, compressed with S2. Files are larger than with
// zstd, but compressing takes a third of the time.
func compress(dst, src []byte) []byte {
	dst = slices.Grow(dst, s2.MaxEncodedLen(len(src)))
	//lint:ignore SA1019 S2 is the format of our files, and older versions can't read its successor.
	return dst[:len(dst)+len(s2.Encode(dst[len(dst):cap(dst)], src))]
}

func decompress(dst, src []byte) ([]byte, error) {
	n, err := s2.DecodedLen(src)
	if err != nil || n > maxPayload {
		return dst, errDamaged
	}
	dst = slices.Grow(dst, n)
	_, err = s2.Decode(dst[len(dst):cap(dst)], src)
	return dst[:len(dst)+n], err
}

// encode returns the lines of b as a block, which is valid until b is used again.
func (b *builder) encode(kind fileKind) (header, []byte) {
	h := header{summary: b.summary, textBytes: uint32(len(b.text))}
	p := slices.Grow(b.buf[:0], headerBytes)[:headerBytes]
	for _, c := range b.checkpoints {
		p = appendNumbers(appendText(p, c.GUID), c.Resume, c.Written[0], c.Written[1], c.Written[2], uint64(c.SortAt), c.LastID)
	}

	h.checkpointBytes = uint32(len(p) - headerBytes)
	if kind == headFile {
		p = append(append(p, b.text...), b.meta...)
	} else {
		p = appendBloom(p, b.text)
		h.filterBytes = uint32(int64(len(p)) - h.filterOffset())
		b.text = slices.Grow(b.text, len(b.meta))
		p = compress(p, append(b.text, b.meta...))
	}

	payload := p[h.payloadOffset():]
	h.payloadBytes = uint32(len(payload))
	h.payloadSum = crc32.ChecksumIEEE(payload)
	h.put(p)
	b.buf = p
	return h, p
}

// decode adds the lines of the blocks in p to b, except for blocks that end at
// the ID after or before.
func (b *builder) decode(p []byte, after uint64) error {
	for len(p) > 0 {
		h, ok := parseHeader(p, int64(len(p)))
		if !ok {
			return errDamaged
		}

		payload := p[h.payloadOffset():h.size()]
		p = p[h.size():]
		if h.LastID <= after {
			continue
		}
		if crc32.ChecksumIEEE(payload) != h.payloadSum {
			return errDamaged
		}

		end := len(b.text) + int(h.textBytes)
		var err error
		if h.filterBytes == 0 {
			b.text = append(b.text, payload...)
		} else {
			b.text, err = decompress(b.text, payload)
		}
		if err != nil || end > len(b.text) {
			return errDamaged
		}

		b.text, b.meta = b.text[:end], append(b.meta, b.text[end:]...)
		b.extend(h.summary)
	}

	return nil
}

// notice returns a line of the Store itself, which stands for n lost lines. The notice has no GUID, and its Seq is n.
func notice(name string, n uint64, at int64, text string) app.LogLine {
	return app.LogLine{App: name, Seq: n, At: fromUnixNano(at), Stream: app.Platform, Source: app.SourceLog, Text: text}
}
