package tiering

import (
	"context"
	"errors"
	"io"
	"sync"

	"varve/metadata"
)

// CopySegment writes the objects of c.To, which have the records of c.From, and returns c.To with
// the size of its bundle. topic is the name of its topic. A copy that fails may leave objects.
// They are the copy's own, also if c.From shares those of another segment.
func (p *Publisher) CopySegment(ctx context.Context, c metadata.SegmentCopy, topic string) (metadata.RemoteSegment,
	error) {
	to := c.To
	to.Shares = nil
	bundle, err := fetchBundle(ctx, p.bucket, &c.From)
	if err != nil {
		return to, err
	}
	if err := bundle.settleTime(ctx, p.bucket, &c.From); err != nil {
		return to, err
	}

	// Readers refuse a bundle that describes another segment than its row.
	bundle.Topic = topic
	bundle.Segment = to
	bundle.Copy = nil
	return p.stageClone(ctx, &built{Bundle: *bundle, original: &c.From})
}

// stageClone stages a segment of a topic that is made of copies, and returns its row.
func (p *Publisher) stageClone(ctx context.Context, b *built) (metadata.RemoteSegment, error) {
	edit := metadata.SegmentEdit{Partition: b.Segment.TopicPartition, Fence: metadata.Unfenced(),
		Cause: metadata.CauseClone}
	err := p.stage(ctx, &edit, b)
	return b.Segment, err
}

// IsLost reports whether err, of CopySegment, says that the original is missing or damaged.
func IsLost(err error) bool {
	var object *ObjectError
	if !errors.As(err, &object) || object.Op == "verify" { // that is about the copy
		return false
	}
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrChecksum) || object.Op == "decode"
}

// copyWindow is how much of an object is held in memory while it is copied, in bytes. Drivers read
// parts of this size, each of them twice.
const copyWindow = 64 << 20

// objectBytes reads an object of a bucket as an io.ReaderAt.
type objectBytes struct {
	ctx    context.Context // of the copy
	bucket Bucket
	key    string
	size   int64

	mu struct {
		sync.Mutex
		at     int64 // where window begins, a multiple of copyWindow
		window []byte
	}
}

func (o *objectBytes) ReadAt(p []byte, offset int64) (n int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()

	for n < len(p) {
		at := offset + int64(n)
		if at >= o.size {
			return n, io.EOF
		}
		if o.mu.window == nil || at < o.mu.at || at >= o.mu.at+int64(len(o.mu.window)) {
			if err := o.load(at - at%copyWindow); err != nil {
				return n, err
			}
		}
		n += copy(p[n:], o.mu.window[at-o.mu.at:])
	}
	return n, nil
}

// load reads the window that begins at offset at. REQUIRES: mu.
func (o *objectBytes) load(at int64) error {
	o.mu.window = nil
	length := min(copyWindow, o.size-at)
	body, err := o.bucket.Get(o.ctx, o.key, at, length)
	if err != nil {
		return err
	}
	defer body.Close()

	window := make([]byte, length)
	if _, err := io.ReadFull(body, window); err != nil {
		return &ObjectError{"get", o.key, err}
	}
	o.mu.at = at
	o.mu.window = window
	return nil
}
