package erase

import (
	"bytes"
	"hash/crc32"
	"net/url"
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
	"varve/tiering/file"
)

// An object that the source has merged and deleted is not gone for the receipt of a clone.
func TestAReceiptFindsWhatTheSourceHasMerged(t *testing.T) {
	t.Parallel()
	for cause, want := range map[metadata.Cause]bool{metadata.CauseMerge: true, metadata.CauseErase: false} {
		source, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		result := tiering.Bundle{Segment: metadata.RemoteSegment{ID: uuid.New(), EndOffset: 40},
			Lineage: &tiering.Lineage{Cause: cause}}
		idx := result.Encode()
		if err := source.Put(t.Context(), tiering.IdxKey(&result.Segment), bytes.NewReader(idx), tiering.PutOptions{
			Size: int64(len(idx)), CRC32C: crc32.Checksum(idx, crc32.MakeTable(crc32.Castagnoli))}); err != nil {
			t.Fatal(err)
		}
		input := tiering.LogKey(&metadata.RemoteSegment{ID: uuid.New(), BaseOffset: 10, EndOffset: 20})
		got, err := sourceObjects{source, map[string][]metadata.RemoteSegment{}}.hasMerged(t.Context(), input)
		if got != want || err != nil {
			t.Errorf("cause %d: %t, %v", cause, got, err)
		}
	}
}
