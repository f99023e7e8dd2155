package s3proxy

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"varve/internal/table"
)

const (
	maxDownloads = 128 // at a time, each with one chunk in memory
	chunkBytes   = 32 << 10
	burstBytes   = 1 << 20
	// stallTimeout is how long a client may take for one chunk. A download as a whole has no limit.
	stallTimeout = time.Minute
	// lastModified is there because clients need one. Objects never change, and keys are never reused.
	lastModified = "Sat, 01 Jan 2000 00:00:00 GMT"
)

var byteRange = regexp.MustCompile(`^bytes=(\d*)-(\d*)$`)

// parseRange returns the bytes [start, end) of an object that a Range header asks for. If there are none,
// start >= end. Like S3, it ignores a header that is malformed or has several ranges.
func parseRange(header string, size int64) (start, end int64, partial bool) {
	m := byteRange.FindStringSubmatch(header)
	if m == nil || m[1]+m[2] == "" {
		return 0, size, false
	}
	first, _ := strconv.ParseInt(m[1], 10, 64) // MaxInt64 if it is too large
	last, _ := strconv.ParseInt(m[2], 10, 64)
	switch {
	case m[1] == "":
		return max(size-last, 0), size, true
	case m[2] == "":
		return first, size, true
	case last < first:
		return 0, size, false
	}
	return first, min(last, size-1) + 1, true
}

// download returns an error only if it has sent nothing.
func (p *proxy) download(w http.ResponseWriter, r *http.Request, f table.File) (err error) {
	header := w.Header()
	start, end, partial := parseRange(r.Header.Get("Range"), f.Bytes)
	if start >= end {
		header.Set("Content-Range", fmt.Sprintf("bytes */%d", f.Bytes))
		return &s3Error{http.StatusRequestedRangeNotSatisfiable, "InvalidRange", "The range is outside the file."}
	}
	var body io.ReadCloser
	if r.Method == http.MethodGet {
		if body, err = p.Bucket.Get(r.Context(), f.Key, start, end-start); err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
	}

	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Length", strconv.FormatInt(end-start, 10))
	header.Set("Accept-Ranges", "bytes")
	header.Set("Last-Modified", lastModified)
	header.Set("ETag", fmt.Sprintf(`"%.16x-1"`, sha256.Sum256([]byte(f.Key)))) // with -1, nobody takes it for an MD5
	if partial {
		header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", start, end-1, f.Bytes))
		w.WriteHeader(http.StatusPartialContent)
	}
	if body != nil {
		p.stream(r.Context(), w, body, end-start)
	}
	return nil
}

// stream sends size bytes at the broker's rate. If it stops short of Content-Length, net/http closes the connection.
func (p *proxy) stream(ctx context.Context, w http.ResponseWriter, body io.Reader, size int64) {
	p.limiter.SetLimit(rate.Limit(p.Rate()))
	control := http.NewResponseController(w)
	for chunk := make([]byte, min(size, chunkBytes)); size > 0; size -= int64(len(chunk)) {
		chunk = chunk[:min(size, chunkBytes)]
		if _, err := io.ReadFull(body, chunk); err != nil {
			p.logFailure(ctx, err)
			return
		}
		if p.limiter.WaitN(ctx, len(chunk)) != nil {
			return
		}
		_ = control.SetWriteDeadline(time.Now().Add(stallTimeout)) // fails only without a connection
		if _, err := w.Write(chunk); err != nil {
			return
		}
	}
}
