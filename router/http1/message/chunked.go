package message

// A ChunkedParser finds the end of a chunked body. The zero value is ready to parse a new body. The parser rejects
// everything that another parser could interpret differently (request smuggling): every line must end with CR LF, sizes
// must be plain hexadecimal digits, and trailers must look like header fields and must not affect the framing or
// routing of a message.
type ChunkedParser struct {
	state    chunkState
	dataLeft int64 // bytes left of the current chunk's data
	overhead int   // bytes of extensions and trailers so far
	name     [20]byte
	tokenLen int // length so far of the chunk size or the trailer name
}

type chunkState uint8

const (
	inSizeStart chunkState = iota // before a chunk size
	inSizeDigits
	inExtension
	wantSizeLF
	inData
	wantDataCR
	wantDataLF
	inTrailerStart // at the start of a trailer or of the final empty line
	inTrailerName
	inTrailerValue
	wantTrailerLF
	wantFinalLF
	bodyEnd
)

// maxChunkOverhead limits the total size of a body's chunk extensions and
// trailers, in bytes.
const maxChunkOverhead = 64 << 10

// Done reports whether the body has ended.
func (c *ChunkedParser) Done() bool { return c.state == bodyEnd }

// Next consumes bytes from the start of p and returns their number. The bytes are all data if isData is true, and all
// framing otherwise. Nothing is consumed if p is empty or the body has ended.
func (c *ChunkedParser) Next(p []byte) (n int, isData bool, err error) {
	if c.state == inData && len(p) > 0 {
		n = int(min(int64(len(p)), c.dataLeft))
		c.dataLeft -= int64(n)
		if c.dataLeft == 0 {
			c.state = wantDataCR
		}
		return n, true, nil
	}

	for n < len(p) && c.state != bodyEnd && c.state != inData {
		if err := c.parseByte(p[n]); err != nil {
			return n, false, err
		}
		n++
	}
	return n, false, nil
}

// Advance consumes p up to the end of the body, or all of p if the body is longer.
func (c *ChunkedParser) Advance(p []byte) (n int, err error) {
	for n < len(p) && !c.Done() {
		k, _, err := c.Next(p[n:])
		if err != nil {
			return n, err
		}
		n += k
	}
	return n, nil
}

// parseByte consumes one byte of framing.
func (c *ChunkedParser) parseByte(b byte) error {
	switch c.state {
	case inSizeStart, inSizeDigits:
		return c.parseSize(b)
	case inExtension:
		if b == '\r' {
			c.state = wantSizeLF
		} else if !valueChars[b] {
			return malformed("a chunk extension contains a control character")
		}
		return c.countOverhead()
	case wantSizeLF:
		c.state = inData
		if c.dataLeft == 0 {
			c.state = inTrailerStart
		}
		return expectByte(b, '\n')
	case wantDataCR:
		c.state = wantDataLF
		return expectByte(b, '\r')
	case wantDataLF:
		c.state = inSizeStart
		c.tokenLen = 0
		return expectByte(b, '\n')
	case inTrailerStart:
		if b == '\r' {
			c.state = wantFinalLF
			return nil
		}
		c.state = inTrailerName
		c.tokenLen = 0
		return c.parseTrailerName(b)
	case inTrailerName:
		return c.parseTrailerName(b)
	case inTrailerValue:
		if b == '\r' {
			c.state = wantTrailerLF
		} else if !valueChars[b] {
			return malformed("a trailer contains a control character")
		}
		return c.countOverhead()
	case wantTrailerLF:
		c.state = inTrailerStart
		return expectByte(b, '\n')
	case wantFinalLF:
		c.state = bodyEnd
		return expectByte(b, '\n')
	}
	panic("http1: parseByte called inside chunk data or after the end of the body")
}

func (c *ChunkedParser) parseSize(b byte) error {
	digit := unhex(b)
	switch {
	case digit >= 0:
		c.tokenLen++
		if c.tokenLen > 15 {
			return malformed("the chunk size is too large")
		}
		c.dataLeft = c.dataLeft<<4 | int64(digit)
		c.state = inSizeDigits
	case c.state == inSizeStart:
		return malformed("the chunk size is not a hexadecimal number")
	case b == '\r':
		c.state = wantSizeLF
	case b == ';':
		c.state = inExtension
	default:
		return malformed("the chunk size is not a hexadecimal number")
	}

	return nil
}

func (c *ChunkedParser) parseTrailerName(b byte) error {
	if b != ':' {
		if !tokenChars[b] {
			return malformed("a trailer name contains an invalid character")
		}
		if c.tokenLen < len(c.name) {
			c.name[c.tokenLen] = b
		}
		c.tokenLen++
		return c.countOverhead()
	}

	c.state = inTrailerValue
	if c.tokenLen == 0 {
		return malformed("a trailer has no name")
	}
	if c.tokenLen > len(c.name) {
		return nil
	}

	switch headerID(c.name[:c.tokenLen]) {
	case Other, Date, RequestID, RequestStart:
		return nil
	}
	return malformed("a field that is only valid in the header was sent as a trailer")
}

func (c *ChunkedParser) countOverhead() error {
	c.overhead++
	if c.overhead > maxChunkOverhead {
		return malformed("the chunk extensions and trailers of the body are larger than 64 KiB")
	}
	return nil
}

func expectByte(got, want byte) error {
	if got != want {
		return malformed("a chunk is longer than its size, or a line of the chunked body does not end with CR LF")
	}
	return nil
}

func unhex(b byte) int {
	switch {
	case '0' <= b && b <= '9':
		return int(b - '0')
	case 'a' <= b && b <= 'f':
		return int(b-'a') + 10
	case 'A' <= b && b <= 'F':
		return int(b-'A') + 10
	}
	return -1
}
