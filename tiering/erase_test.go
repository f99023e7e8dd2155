package tiering_test

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/buckettest"
)

// erasedKey is in the key and in the value of every record that these tests erase.
const erasedKey = "ada-lovelace"

// frailErasure is Postgres and the bucket as an erasure writes to them. The stack's frail numbers
// these writes together with its own.
type frailErasure struct {
	*postgres.Store
	tiering.Bucket
	f *frail
}

func (e frailErasure) SetErasureEnd(ctx context.Context, id uuid.UUID, tp metadata.TopicPartition,
	self metadata.BrokerID, epoch int32, end int64) error {
	return e.f.do("end", func() error { return e.Store.SetErasureEnd(ctx, id, tp, self, epoch, end) })
}

func (e frailErasure) NoteFinding(ctx context.Context, id uuid.UUID, f metadata.Finding) error {
	return e.f.do("finding", func() error { return e.Store.NoteFinding(ctx, id, f) })
}

func (e frailErasure) ReportBucketErased(ctx context.Context, id uuid.UUID, partition int32, round int) error {
	return e.f.do("bucket done", func() error { return e.Store.ReportBucketErased(ctx, id, partition, round) })
}

func (e frailErasure) ReportErasure(ctx context.Context, id uuid.UUID, self metadata.BrokerID, round int,
	doing string) error {
	return e.f.do("report", func() error { return e.Store.ReportErasure(ctx, id, self, round, doing) })
}

func (e frailErasure) AdvanceErasure(ctx context.Context, id uuid.UUID) (deleting bool, err error) {
	err = e.f.do("advance", func() error { deleting, err = e.Store.AdvanceErasure(ctx, id); return err })
	return deleting, err
}

func (e frailErasure) DoomErased(ctx context.Context, id uuid.UUID, self metadata.BrokerID) error {
	return e.f.do("doom", func() error { return e.Store.DoomErased(ctx, id, self) })
}

func (e frailErasure) ReplaceErased(ctx context.Context, old, by metadata.RemoteSegment) error {
	return e.f.do("replace", func() error { return e.Store.ReplaceErased(ctx, old, by) })
}

func (e frailErasure) MarkGone(ctx context.Context, ids []uuid.UUID) error {
	return e.f.do("gone", func() error { return e.Store.MarkGone(ctx, ids) })
}

func (e frailErasure) Delete(ctx context.Context, keys []string) error {
	return e.f.do("delete", func() error { return e.Bucket.Delete(ctx, keys) })
}

// An erasingStack is a stack whose writes for an erasure may fail.
type erasingStack struct {
	*stack
	writes *frailErasure
	eraser *tiering.Eraser
}

func startErasing(t *testing.T, set map[string]string, adjust ...func(*tiering.Config)) erasingStack {
	t.Helper()
	writes := &frailErasure{}
	s := startStack(t, set, func(c *tiering.Config) {
		*writes = frailErasure{c.Ledger.(*postgres.Store), c.Bucket, c.Bucket.(*frail)}
		c.Bucket = writes
		c.Ledger = writes
		c.MergeRate = func() int64 { return 0 }
		for _, f := range adjust {
			f(c)
		}
	})
	s.undelete.Store(int64(time.Hour))
	e := erasingStack{stack: s, writes: writes}
	e.restart()
	return e
}

// restart gives the stack a new eraser, which remembers nothing.
func (s *erasingStack) restart() {
	s.eraser = tiering.NewEraser(s.tier, tiering.EraserConfig{Store: s.writes,
		Dirs: []*commitlog.Dir{s.partition.Log().Dir()}, ClearCache: func() error { return nil }})
}

// eraseUntil runs the eraser's jobs until ok returns true for the state of an erasure.
func (s erasingStack) eraseUntil(id uuid.UUID, ok func(postgres.ErasureState) bool) {
	s.t.Helper()
	eventually(s.t, func() bool {
		must(s.t, s.eraser.EraseOnce(s.t.Context()))
		return ok(s.state(id))
	})
}

// erase runs the eraser's jobs until an erasure is done.
func (s erasingStack) erase(id uuid.UUID) {
	s.t.Helper()
	s.eraseUntil(id, func(state postgres.ErasureState) bool { return state.DoneAt != nil })
}

// appendKeys appends a batch with a record for each key.
func (s erasingStack) appendKeys(keys ...string) {
	s.t.Helper()
	b := record.NewBuilder()
	for _, key := range keys {
		b.Add(time.Now().UnixMilli(), []byte(key), []byte("about "+key))
	}
	if _, err := s.partition.Append(b.Build(), -1, time.Now()); err != nil {
		s.t.Fatal(err)
	}
	eventually(s.t, func() bool { o := s.partition.Offsets(); return o.HighWatermark == o.End })
}

// upload seals the log, and uploads all of it.
func (s erasingStack) upload() {
	s.t.Helper()
	s.seal()
	eventually(s.t, func() bool {
		must(s.t, s.tier.UploadOnce(s.t.Context(), s.partition))
		live := s.live()
		return len(live) > 0 && live[len(live)-1].EndOffset == s.partition.Offsets().End
	})
}

func (s erasingStack) ask() uuid.UUID {
	s.t.Helper()
	id, _, err := s.store.AskErasure(s.t.Context(), postgres.ErasureRequest{Topic: s.partition.Key().TopicID,
		Keys: [][]byte{[]byte(erasedKey)}})
	must(s.t, err)
	return id
}

func (s erasingStack) state(id uuid.UUID) postgres.ErasureState {
	s.t.Helper()
	state, err := s.store.ErasureState(s.t.Context(), id)
	must(s.t, err)
	return state
}

// awaitObstacle waits until the broker says that the erasure waits for something.
func (s erasingStack) awaitObstacle(id uuid.UUID, text string) {
	s.t.Helper()
	s.eraseUntil(id, func(state postgres.ErasureState) bool { return strings.Contains(state.Brokers[0].Doing, text) })
}

// holders lists the objects and the local files that have the key.
func (s erasingStack) holders() (names []string) {
	s.t.Helper()
	for _, key := range s.objects() {
		body, err := s.bucket.Get(s.t.Context(), key, 0, -1)
		must(s.t, err)
		data, _ := io.ReadAll(body)
		_ = body.Close()
		if bytes.Contains(buckettest.Content(data), []byte(erasedKey)) {
			names = append(names, key)
		}
	}

	_ = filepath.WalkDir(s.partition.Log().DirPath(), func(path string, _ fs.DirEntry, _ error) error {
		if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(erasedKey)) {
			names = append(names, path)
		}
		return nil
	})
	return names
}

// keysIn verifies segments in the bucket, and returns the offsets and keys of their records.
func (s erasingStack) keysIn(rows ...metadata.RemoteSegment) string {
	s.t.Helper()
	var data []byte
	for _, row := range rows {
		must(s.t, tiering.Verify(s.t.Context(), s.bucket, &row, func(r io.Reader) io.Reader { return r }))
		data = append(data, s.object(row)...)
	}
	return keysOfBatches(data)
}

// localKeys returns the offsets and keys of the records in the local log.
func (s erasingStack) localKeys() string {
	s.t.Helper()
	var data bytes.Buffer
	must(s.t, s.partition.CopyRecords(s.t.Context(), 1, s.partition.Log().FirstSegment(), s.partition.Offsets().End,
		&data))
	return keysOfBatches(data.Bytes())
}

func keysOfBatches(data []byte) string {
	var keys []string
	for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
		_ = b.Walk(0, func(r *record.Record) error {
			keys = append(keys, fmt.Sprintf("%d:%s", r.Offset(b), r.Key))
			return nil
		})
	}
	return strings.Join(keys, " ")
}

// TestErasureSurvivesAFailureAtEveryWrite: the key is in a live segment, in one that can be
// restored, in an upload that was given up and in the active segment. Each kind of write fails
// once before its work. It also fails once after it, and then the eraser is killed.
func TestErasureSurvivesAFailureAtEveryWrite(t *testing.T) {
	testenv.All(t)
	testenv.NoRace(t)
	t.Parallel()
	s := startErasing(t, nil)
	s.bucket.breakCall(-1, false)
	writes := s.eraseWithFailure("whole", -1, false)
	for _, write := range []string{"end", "finding", "intent", "put log", "put idx", "replace", "doom", "bucket done",
		"report", "advance", "delete", "gone"} {
		if !slices.Contains(writes, write) {
			t.Errorf("no %q among %q", write, writes)
		}
	}

	for n := range writes {
		s.eraseWithFailure(fmt.Sprint("before-", n), n, false)
		s.eraseWithFailure(fmt.Sprint("after-", n), n, true)
	}
}

// eraseWithFailure erases the key in a new topic while write n fails, and returns all writes.
func (s erasingStack) eraseWithFailure(topic string, n int, after bool) []string {
	s.t.Helper()
	s.fillForErasure(topic)
	ctx, kill := context.WithCancel(s.t.Context())
	defer kill()
	s.bucket.killed = kill
	s.bucket.breakCall(n, after)
	defer s.bucket.breakCall(-1, false)

	id := s.ask()
	s.restart()
	eventually(s.t, func() bool {
		_ = s.eraser.EraseOnce(ctx) // a write fails
		if ctx.Err() != nil {
			ctx = s.t.Context()
			s.restart()
		}

		// A deletion that has failed is repeated when its claim is over.
		if calls := s.bucket.calls(); n >= 0 && n < len(calls) && (calls[n] == "delete" || calls[n] == "gone") {
			testpg.Exec(s.t, s.database, `UPDATE remote_segment SET claimed_until = NULL
				WHERE state = 2 AND reason = '`+metadata.ReasonErased+`'`)
		}
		return s.state(id).DoneAt != nil
	})
	writes := s.bucket.calls()

	removed, err := s.store.Removed(s.t.Context(), s.partition.Key().TopicID, time.Hour)
	if err != nil || len(removed) != 1 {
		s.t.Fatalf("%s of %q: %d segments can be restored, %v", topic, writes, len(removed), err)
	}
	got := fmt.Sprint(s.holders(), s.keysIn(removed[0].RemoteSegment), "|", s.keysIn(s.live()...), "|", s.localKeys())
	if want := "[]0:a|3:b|0:a 3:b 4:c"; got != want {
		s.t.Fatalf("%s of %q: %s, want %s", topic, writes, got, want)
	}

	places, err := s.store.ErasedPlaces(s.t.Context(), id)
	if err != nil || len(places) != 6 {
		s.t.Fatalf("%s of %q: the receipt has %+v, %v", topic, writes, places, err)
	}
	return writes
}

// fillForErasure makes a topic that has the key in three objects and three files.
func (s erasingStack) fillForErasure(topic string) {
	s.t.Helper()
	ctx := s.t.Context()
	s.create(topic, nil)
	s.appendKeys("a", erasedKey)
	s.seal()
	s.appendKeys(erasedKey, "b")
	s.upload()
	s.appendKeys("c", erasedKey)

	live := s.live()
	epoch := s.partition.LeaderEpoch()
	expiry := metadata.Expiry{TopicPartition: s.partition.Key(), LeaderEpoch: epoch, LogStart: 2,
		Doom: []uuid.UUID{live[0].ID}, Reason: metadata.ReasonAge}
	err := s.store.Expire(ctx, 1, expiry)
	must(s.t, err)

	abandoned := live[1]
	abandoned.ID = uuid.New()
	must(s.t, s.store.AddIntent(ctx, abandoned))
	s.putBytes(&abandoned, s.object(live[1]))
}

// putBytes writes the object with the bytes of a segment, which may be any.
func (s erasingStack) putBytes(row *metadata.RemoteSegment, data []byte) {
	s.t.Helper()
	err := s.bucket.Put(s.t.Context(), tiering.LogKey(row), bytes.NewReader(data),
		tiering.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))})
	must(s.t, err)
}

// TestErasureWaitsForWhatItMustNotTouch: a live object is damaged, Postgres does not know another
// one, and an old log lies on the disk. The erasure names each in turn, and does not end before all
// are dealt with.
func TestErasureWaitsForWhatItMustNotTouch(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	s.appendKeys("a", erasedKey)
	s.upload()
	row := s.live()[0]
	sound := s.object(row)
	unknown := row
	unknown.ID = uuid.New()
	s.putBytes(&unknown, sound)
	s.putBytes(&row, sound[:len(sound)-1])

	logDir := s.partition.Log().DirPath()
	stray := filepath.Join(logDir, "events-0.0123-stray")
	must(t, os.CopyFS(stray, os.DirFS(filepath.Join(logDir, "events-0"))))

	id := s.ask()
	s.awaitObstacle(id, "damaged in the bucket")
	if got := s.localKeys(); !strings.Contains(got, erasedKey) {
		t.Fatalf("the log cannot heal the object any more: %s", got)
	}

	s.run("repair-remote")
	s.awaitObstacle(id, unknown.ID.String()+".{log,idx} have the keys")
	must(t, s.bucket.Delete(t.Context(), []string{tiering.LogKey(&unknown)}))
	s.awaitObstacle(id, stray)
	must(t, os.RemoveAll(stray))

	s.erase(id)
	if left, kept := s.holders(), s.keysIn(s.live()...); left != nil || kept != "0:a" {
		t.Errorf("the key is in %q, and the bucket has %s", left, kept)
	}

	// The log has the same bytes as the new object, and so it can heal that one, too.
	row = s.live()[0]
	s.putBytes(&row, []byte("rot"))
	if _, err := s.store.ReportDamage(t.Context(), row.ID, "rot"); err != nil {
		t.Fatal(err)
	}
	s.runUntil(func() bool { return s.live()[0].ID != row.ID })
	if kept := s.keysIn(s.live()...); kept != "0:a" {
		t.Errorf("the healed segment has %s", kept)
	}
}

// TestErasureInTheCopyOfACompactedLog: the key is in the copy and in the active segment. The copy
// stays one, and goes on growing although the next segment lacks a record.
func TestErasureInTheCopyOfACompactedLog(t *testing.T) {
	t.Parallel()
	s := startErasing(t, map[string]string{"cleanup.policy": "compact", tierCompacted: "true"})
	s.appendKeys("a", erasedKey)
	s.upload()
	s.appendKeys(erasedKey, "b")

	id := s.ask()
	s.erase(id)
	s.runUntil(func() bool { return slices.Contains(s.borders(), 4) })
	live := s.live()
	if kept := s.keysIn(live...); kept != "0:a 3:b" || live[0].Reason != metadata.CopyOfCompacted {
		t.Errorf("the copy has %s: %+v", kept, live)
	}
}

// TestErasedCopySaysWhatBelongsToIt: the key is in the middle of a copy. A restore from a backup of
// before has to learn from the new object which segments go with it.
func TestErasedCopySaysWhatBelongsToIt(t *testing.T) {
	t.Parallel()
	s := startErasing(t, map[string]string{"cleanup.policy": "compact", tierCompacted: "true"})
	for _, key := range []string{"a", erasedKey, "b"} {
		s.appendKeys(key)
		s.upload()
	}
	id := s.ask()
	s.erase(id)

	live := s.live()
	b, err := tiering.Describe(t.Context(), s.bucket, live[1])
	if err != nil || !slices.Equal(b.Copy, []uuid.UUID{live[0].ID, live[1].ID, live[2].ID}) {
		t.Errorf("%+v, %v", b, err)
	}
}

// TestErasureFindsWhatAnUploadBringsLate: an upload has opened a segment with the key, and hangs.
// The erasure waits for it, and then rewrites its object.
func TestErasureFindsWhatAnUploadBringsLate(t *testing.T) {
	t.Parallel()
	s := startErasing(t, nil)
	goOn := s.hang()
	s.appendKeys("a", erasedKey)
	s.seal()
	stopTier := s.runConcurrently()
	eventually(t, func() bool { return s.slow.puts.Load() > 0 })

	id := s.ask()
	s.background(s.eraser.Run)
	eventually(t, func() bool { return strings.Contains(s.state(id).Brokers[0].Doing, "an upload") })
	goOn()
	eventually(t, func() bool { return s.state(id).DoneAt != nil && len(s.live()) > 0 })
	stopTier()
	if left, kept := s.holders(), s.keysIn(s.live()...); left != nil || kept != "0:a" {
		t.Errorf("the key is in %q, and the bucket has %s", left, kept)
	}
}
