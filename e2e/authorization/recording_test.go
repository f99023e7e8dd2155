//go:build e2e

package authorization

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"hash/crc32"
	"os"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
)

const recordingFile = "testdata/kafka.gob.zst"

// started is the timestamp of the records that this run produces.
var started = time.UnixMilli(time.Now().UnixMilli())

// A recording has Kafka's replies in one run of TestMatrix. It is safe for concurrent use.
type recording struct {
	Started time.Time
	Replies map[string][]compare.Reply // by requestKey, in their order

	mu     sync.Mutex
	loaded bool // it stands in for Kafka
}

func newRecording() *recording {
	return &recording{Started: started, Replies: map[string][]compare.Reply{}}
}

func loadRecording() (*recording, error) {
	compressed, err := os.ReadFile(recordingFile)
	if err != nil {
		return nil, err
	}
	reader, err := zstd.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	defer reader.Close()

	r := &recording{loaded: true}
	return r, gob.NewDecoder(reader).Decode(r)
}

// save must not run beside add.
func (r *recording) save() error {
	var plain bytes.Buffer
	if err := gob.NewEncoder(&plain).Encode(r); err != nil {
		return err
	}

	writer, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return err
	}
	return os.WriteFile(recordingFile, writer.EncodeAll(plain.Bytes(), nil), 0o644)
}

// requestKey has a checksum, so that a changed request does not get an outdated reply. Produce requests have none,
// because their timestamps differ from run to run.
func requestKey(user string, req kmsg.Request) string {
	key := fmt.Sprintf("%s v%d of %s", kmsg.NameForKey(req.Key()), req.GetVersion(), user)
	if req.Key() == kmsg.Produce.Int16() {
		return key
	}
	return fmt.Sprintf("%s (%08x)", key, crc32.ChecksumIEEE(req.AppendTo(nil)))
}

func (r *recording) add(user string, req kmsg.Request, reply compare.Reply) {
	key := requestKey(user, req)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Replies[key] = append(r.Replies[key], reply)
}

// next removes the first reply to a request, and returns it.
func (r *recording) next(user string, req kmsg.Request) (compare.Reply, error) {
	key := requestKey(user, req)
	r.mu.Lock()
	defer r.mu.Unlock()

	replies := r.Replies[key]
	if len(replies) == 0 {
		return compare.Reply{}, fmt.Errorf("%s lacks %s: run make test-authorization FLAGS=-record", recordingFile, key)
	}
	r.Replies[key] = replies[1:]
	return replies[0], nil
}
