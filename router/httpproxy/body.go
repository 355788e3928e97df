package httpproxy

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
)

// A rejectionBody is the body of a response that may end with a reset; see router.RejectsUpload.
type rejectionBody struct{ io.ReadCloser }

func (b rejectionBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, syscall.ECONNRESET) {
		return n, io.EOF
	}
	return n, err
}

// endsWithConnection reports whether a response has neither a length nor chunks.
func endsWithConnection(res *http.Response) bool {
	return res.ProtoMajor == 1 && res.ContentLength < 0 && len(res.TransferEncoding) == 0
}

// A borrowedBody is a client's request body that is left for the server to close.
//
// httputil.ReverseProxy closes the body before it returns, and closing the server's own would wait for the client to send more.
// An instance that rejects an upload would then not be heard by a client that has paused.
type borrowedBody struct {
	body   io.Reader
	closed atomic.Bool
	ended  atomic.Bool // it was read to its end without an error
}

// borrowBody sets r.upload, and returns a shallow copy of req with that body.
func (r *request) borrowBody(req *http.Request) *http.Request {
	r.upload = &borrowedBody{body: req.Body}
	borrowing := *req
	borrowing.Body = r.upload
	return &borrowing
}

// isUploading reports whether the request has a body that is being forwarded, and hasn't been read to its end.
func (r *request) isUploading() bool { return r.upload != nil && !r.upload.ended.Load() }

// closeIfUploading makes a response the last one of its HTTP/1 connection if it begins before the end of the upload. In full
// duplex, net/http would reuse the connection even if reading the rest fails or is aborted.
func (r *request) closeIfUploading(response http.Header) {
	if r.isUploading() && r.in.ProtoMajor == 1 {
		response.Set("Connection", "close")
	}
}

// Read fails after Close, because the transport may outlive the handler, and the server then reuses its buffers.
func (b *borrowedBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}

	n, err := b.body.Read(p)
	if err == io.EOF {
		b.ended.Store(true)
	}
	return n, err
}

func (b *borrowedBody) Close() error {
	b.closed.Store(true)
	return nil
}

// An earlyBody is the body of an HTTP/2 instance's response that has begun before the end of the upload. Closing the transport's
// body waits for the read of the upload, which lasts until the client sends more or the handler returns.
type earlyBody struct{ io.ReadCloser }

// Close returns at once.
func (b earlyBody) Close() error {
	go b.ReadCloser.Close()
	return nil
}

// An attemptBody is the request body for a single attempt. Until the first read, another attempt can still use the
// body. An attemptBody never closes the underlying body.
type attemptBody struct {
	body  io.Reader
	state atomic.Int32
}

// States of an attemptBody.
const (
	bodyUnread     = iota
	bodyPartlyRead // or completely
	bodySealed     // not read, and can't be any more
)

var errSealed = errors.New("the request body is used by another attempt")

func (b *attemptBody) Read(p []byte) (int, error) {
	if !b.state.CompareAndSwap(bodyUnread, bodyPartlyRead) && b.state.Load() == bodySealed {
		return 0, errSealed
	}
	return b.body.Read(p)
}

// Close is called by http.Transport when the body is no longer needed.
func (b *attemptBody) Close() error {
	b.seal()
	return nil
}

// seal prevents reading, unless reading has already started, and reports whether the body is sealed.
func (b *attemptBody) seal() bool {
	return b.state.CompareAndSwap(bodyUnread, bodySealed) || b.state.Load() == bodySealed
}

// A bufferPool reuses buffers for copying bodies. It implements
// httputil.BufferPool. The zero value is ready to use.
type bufferPool struct{ pool sync.Pool }

type buffer [32 << 10]byte

func (p *bufferPool) Get() []byte {
	if b, ok := p.pool.Get().(*buffer); ok {
		return b[:]
	}
	return new(buffer)[:]
}

func (p *bufferPool) Put(b []byte) { p.pool.Put((*buffer)(b)) }
