// Package segmentpage describes the summaries that let a leader find a segment without loading its partition's history.
package segmentpage

import (
	"context"

	"github.com/google/uuid"

	"varve/metadata"
)

const (
	// MaxRows is the most segments of a Page.
	MaxRows = 256
	// RecentRows is how many of the newest segments get no Page, because uploads and merges still need them.
	RecentRows = 64
)

// A Summary describes consecutive live segments of a partition. It is zero without any.
type Summary struct {
	Count       int
	From, To    int64 // the first offset, and one past the last
	Gapless     int64 // from this offset on, the segments have all up to the last
	OwnBytes    int64 // of the objects that no other topic has uploaded
	LogBytes    int64 // of all records
	Newest      int64 // the greatest timestamp in ms; -1: there is none
	Copied      bool  // some segment belongs to the copy of a compacted log
	HasTxnIndex bool  // some segment has one
}

// Of returns the summary of one segment.
func Of(row *metadata.RemoteSegment) Summary {
	s := Summary{Count: 1, From: row.BaseOffset, To: row.EndOffset, Gapless: row.BaseOffset, LogBytes: row.LogBytes,
		Newest: row.MaxTimestamp, Copied: row.Reason == metadata.CopyOfCompacted, HasTxnIndex: row.HasTxnIndex}
	if row.Shares == nil {
		s.OwnBytes = row.ObjectBytes() + row.IdxBytes
	}
	return s
}

// Extend adds the segments that follow those of s.
func (s *Summary) Extend(next Summary) {
	if s.Count == 0 {
		*s = next
		return
	}
	if next.Count == 0 {
		return
	}
	if next.Gapless != s.To {
		s.Gapless = next.Gapless
	}
	s.To = next.To
	s.Count += next.Count
	s.OwnBytes += next.OwnBytes
	s.LogBytes += next.LogBytes
	s.Newest = max(s.Newest, next.Newest)
	s.Copied = s.Copied || next.Copied
	s.HasTxnIndex = s.HasTxnIndex || next.HasTxnIndex
}

// A Page summarizes the live segments that end in (After, To]. There is no gap between them.
type Page struct {
	ID    uuid.UUID // a new one after any change of the segments
	After int64
	Summary
}

// A Store keeps pages. It is safe for concurrent use.
type Store interface {
	// SegmentPages returns the pages of tp by offset. They cover all live segments but fewer than MaxRows+RecentRows of
	// the newest. It makes those that are missing, and keeps them even if ctx ends first.
	SegmentPages(ctx context.Context, tp metadata.TopicPartition) ([]Page, error)
	// DropSegmentPage has a page made again. It need not exist.
	DropSegmentPage(ctx context.Context, tp metadata.TopicPartition, page Page) error
}

// Split returns new pages for rows, the first live segments that end behind offset after.
func Split(after int64, rows []metadata.RemoteSegment) (pages []Page) {
	for i := range rows {
		if i == 0 || rows[i].BaseOffset != after || pages[len(pages)-1].Count == MaxRows {
			pages = append(pages, Page{ID: uuid.New(), After: after})
		}
		pages[len(pages)-1].Extend(Of(&rows[i]))
		after = rows[i].EndOffset
	}
	return pages
}
