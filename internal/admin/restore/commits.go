package restore

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/base/textfmt"
	"varve/internal/replication/commits"
	"varve/internal/table"
	"varve/metadata"
	"varve/tiering"
)

// An abortedID counts the committed transactions of an id that a restore has aborted.
type abortedID struct {
	ID           string    `json:"transactional_id"`
	Transactions int       `json:"transactions"`
	Since        time.Time `json:"since"`
}

// newRecovery returns one with the commit records that the newest backup has stored.
func (o Options) newRecovery(ctx context.Context, report *Report,
	rank func(uuid.UUID) (int, bool)) (*commits.Recovery, error) {
	r := &commits.Recovery{Backup: report.MetadataOf}
	if !o.isView { // the report of a View is of the newest one
		newest, err := backup.Choose(ctx, o.Bucket, time.Time{}, slog.New(slog.DiscardHandler))
		if err == nil {
			r.Backup = newest.TakenAt
		} else if errors.Is(err, tiering.ErrUnavailable) {
			return nil, err
		}
	}

	body, err := o.Bucket.Get(ctx, commits.UnshippedKey, 0, -1)
	var packed []byte
	if err == nil {
		defer body.Close()
		if packed, err = io.ReadAll(body); err != nil {
			return nil, err
		}
	} else if errors.Is(err, tiering.ErrNotFound) {
		return r, nil
	} else if errors.Is(err, tiering.ErrUnavailable) {
		return nil, err
	}
	var unshipped commits.Unshipped
	if text, err := gunzip(packed); err != nil || json.Unmarshal(text, &unshipped) != nil {
		report.say("%s is damaged or archived: groups may be ahead of their transactions' output", commits.UnshippedKey)
	} else if rank, ok := rank(unshipped.Incarnation); ok {
		r.Add(rank, unshipped.Records)
	}
	return r, nil
}

func gunzip(packed []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// followCommits makes the groups' offsets agree with the transactions that count, and reports the others.
func (r *run) followCommits(ctx context.Context) error {
	im, err := r.store.Snapshot(ctx)
	if err != nil {
		return err
	}
	r.report.addCommits(im, r.shipped.recovery.Transactions())
	committed, aborted := r.shipped.recovery.Offsets()
	// A group may have been reset or deleted after an earlier one.
	committed = slices.DeleteFunc(committed,
		func(o commits.Offset) bool { return r.shipped.undo || r.report.MetadataOf.Sub(o.At) > time.Second })
	moved, err := r.store.MoveOffsets(ctx, committed, aborted)
	if moved > 0 {
		r.report.say("groups go on after their last committed transactions, in %s", textfmt.Count(moved, "partition"))
	}
	return err
}

func (report *Report) addCommits(im *metadata.Image, all []*commits.Transaction) {
	report.described, report.abortedIn = map[int64]bool{}, map[metadata.TopicID][]table.Range{}
	aborted, split := map[string]abortedID{}, map[string]incompleteID{}
	for _, t := range all {
		if report.described[t.Producer] = true; t.Aborted {
			aborted[t.ID] = abortedID{t.ID, aborted[t.ID].Transactions + 1, cmp.Or(aborted[t.ID].Since, t.At)}
			for tp, s := range t.Spans {
				report.abortedIn[tp.TopicID] = append(report.abortedIn[tp.TopicID],
					table.Range{Partition: tp.Partition, Start: s.From, End: s.To})
			}
			continue
		}
		for _, tp := range t.Lacking {
			name := fmt.Sprintf("%s-%d", im.Topics[tp.TopicID].Name, tp.Partition)
			names := slices.Compact(slices.Sorted(slices.Values(append(split[t.ID].Partitions, name))))
			split[t.ID] = incompleteID{t.ID, t.At, names}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(aborted)) {
		report.Aborted = append(report.Aborted, aborted[id])
		report.say("the bucket lacks a part of what %q committed from %s on: the restore aborts %s in all partitions",
			id, textfmt.UTC(aborted[id].Since), textfmt.Count(aborted[id].Transactions, "transaction"))
	}
	for _, id := range slices.Sorted(maps.Keys(split)) {
		report.split = fmt.Errorf("the restore is complete, but committed transactions of %q lack records in %s, and "+
			"cannot be aborted elsewhere: repair them in the application", id, strings.Join(split[id].Partitions, ", "))
		report.sayIncomplete(split[id])
	}
}
