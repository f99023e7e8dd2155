package tiering

import (
	"context"
	"testing"
	"time"

	"varve/commitlog/record"
)

// testBatch is a batch of count records from offset on, one ms apart from timestamp on, of about
// size bytes in all.
func testBatch(t testing.TB, offset int64, count int, timestamp int64, size int) []byte {
	t.Helper()
	b := record.NewBuilder()
	b.BaseOffset = offset
	value := make([]byte, size/count)
	for i := range value {
		value[i] = byte(offset) + byte(i)
	}
	for i := range count {
		b.Add(timestamp+int64(i), []byte("key"), value)
	}
	return b.Build()
}

// KeepWanted has chunks that nobody has read to their ends keep their places for d after their last
// use.
func (r *Reader) KeepWanted(d time.Duration) { r.chunks.wantedFor = d }

// Crowded reports whether an upload waits for others to end.
func (m *Manager) Crowded() bool { return m.leaderSlots.Saturated() }

// SweepOnce deletes what can be deleted now.
func (m *Manager) SweepOnce(ctx context.Context) error { return m.sweep(ctx) }

// MergeOnce merges what can be merged now, while Run does not.
func (m *Manager) MergeOnce(ctx context.Context) { _ = m.mergePass(ctx) }

// UploadOnce uploads what p has sealed, while Run does not.
func (m *Manager) UploadOnce(ctx context.Context, p partition) error { return m.uploadSealed(ctx, p) }

// HurryOnce answers those who want uploads, while Run does not.
func (m *Manager) HurryOnce(ctx context.Context) { m.hurry(ctx) }
