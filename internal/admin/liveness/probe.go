package liveness

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/buckets"
	"varve/metadata"
	"varve/tiering"
)

// A restore writes the probe, and brokers write the response. So a cluster at work only reads: a
// heartbeat would cost a PUT each time, and a version in a versioned bucket. No release takes keys
// with this prefix for unknown objects.
const (
	probeKey    = buckets.CheckPrefix + "liveness"          // a random id
	responseKey = buckets.CheckPrefix + "liveness-response" // that id, and the broker's
)

// RespondInterval is how often a broker has to call Responder.RunOnce.
const RespondInterval = 3 * time.Second

const (
	maxObject     = 256 // bytes
	removeTimeout = 5 * time.Second
)

// A Responder tells restores that a broker runs. It is not safe for concurrent use.
type Responder struct {
	Bucket tiering.Bucket
	Self   metadata.BrokerID
	// IsOwner is false once a restore has taken the bucket: the next one takes nothing from this
	// broker.
	IsOwner func(ctx context.Context) bool

	handled string // the last probe, which a killed restore may have left for good
}

// RunOnce responds to the probe if there is a new one. Otherwise it costs one GET.
func (r *Responder) RunOnce(ctx context.Context) error {
	// A request that hangs must not outlast the wait of a restore.
	ctx, cancel := context.WithTimeout(ctx, DefaultWait)
	defer cancel()

	probe, err := read(ctx, r.Bucket, probeKey)
	if err != nil || probe == "" || probe == r.handled {
		return err
	}
	if r.IsOwner(ctx) {
		if err := write(ctx, r.Bucket, responseKey, fmt.Sprintf("%s %d", probe, r.Self)); err != nil {
			return err
		}
	}
	r.handled = probe
	return nil
}

// responder names the broker that has written a response.
func responder(response string) string {
	var probe string
	var id int32
	if _, err := fmt.Sscan(response, &probe, &id); err != nil {
		return "a broker"
	}
	return fmt.Sprint("broker ", id)
}

// ensureProbe writes a new probe if there is none, or if replace is true. That of another restore
// serves both.
func ensureProbe(ctx context.Context, b tiering.Bucket, replace bool) (sent bool, err error) {
	if !replace {
		if probe, err := read(ctx, b, probeKey); err != nil || probe != "" {
			return false, err
		}
	}
	return true, write(ctx, b, probeKey, uuid.NewString())
}

// removeProbe may fail: what it leaves does no harm, and the next restore removes it.
func removeProbe(ctx context.Context, b tiering.Bucket) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	_ = b.Delete(ctx, []string{probeKey, responseKey})
}

// read returns the text of a small object, and "" if there is none.
func read(ctx context.Context, b tiering.Bucket, key string) (string, error) {
	body, err := b.Get(ctx, key, 0, -1)
	if errors.Is(err, tiering.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer func() { _ = body.Close() }()
	text, err := io.ReadAll(io.LimitReader(body, maxObject))
	return string(text), err
}

func write(ctx context.Context, b tiering.Bucket, key, text string) error {
	sum := crc32.Checksum([]byte(text), crc32.MakeTable(crc32.Castagnoli))
	return b.Put(ctx, key, strings.NewReader(text), tiering.PutOptions{Size: int64(len(text)), CRC32C: sum})
}
