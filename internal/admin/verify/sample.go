package verify

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"

	"varve/internal/base/textfmt"
	"varve/internal/bucket/buckets"
	"varve/metadata"
	"varve/tiering"
)

// A Sample chooses a share of the segments, evenly spaced from a random start: each has the same chance,
// and their number is no matter of luck.
type Sample struct{ share, credit float64 }

// ParseSample reads a percentage. The sign is required, because 0.1 could mean a tenth or a thousandth.
func ParseSample(text string) (*Sample, error) {
	number, marked := strings.CutSuffix(text, "%")
	if percent, err := strconv.ParseFloat(number, 64); err == nil && (marked && percent > 0 && percent <= 100 ||
		percent == 0) {
		return &Sample{share: percent / 100, credit: rand.Float64()}, nil
	}
	return nil, fmt.Errorf("%q is no percentage from 0%% to 100%%: write 5%% to read one segment in twenty", text)
}

// next reports whether the next segment is chosen. A nil Sample chooses all.
func (s *Sample) next() bool {
	if s == nil {
		return true
	}
	if s.credit += s.share; s.credit < 1 {
		return false
	}
	s.credit--
	return true
}

// of returns about how many of so many bytes are chosen.
func (s *Sample) of(bytes int64) int64 {
	if s == nil {
		return bytes
	}
	return int64(float64(bytes) * s.share)
}

// check verifies a segment: with read all of it, and else all but its batches.
func (v *Verification) check(ctx context.Context, row *metadata.RemoteSegment, read bool) (err error) {
	paced := func(r io.Reader) io.Reader { return buckets.RateLimitedReader{Ctx: ctx, R: r, Limit: v.limit} }

	// In hours of reading some connection breaks, and the segment is read again.
	for range 3 {
		if read {
			err = tiering.Verify(ctx, v.bucket, row, paced)
		} else {
			err = tiering.VerifyMetadata(ctx, v.bucket, row)
		}
		if !errors.Is(err, tiering.ErrUnavailable) {
			break
		}
	}

	// Only the records tell whether more than an index is lost.
	if object, ok := errors.AsType[*tiering.ObjectError](err); ok && !read && object.Key == tiering.IdxKey(row) &&
		tiering.Damaged(ctx, v.bucket, row, err) {
		return v.check(ctx, row, true)
	}
	return err
}

// announceCold says how much the run is going to read in colder storage classes, if anything.
func (v *Verification) announceCold(ctx context.Context, topics []Subject) error {
	ids := make([]metadata.TopicID, len(topics))
	for i, t := range topics {
		ids[i] = t.ID
	}
	cold, err := v.Store.ColdBytes(ctx, ids...)
	if err != nil || v.Sample.of(cold) == 0 {
		return err
	}
	_, err = fmt.Fprintf(v.Out, "will read about %.1f of %.1f MB in colder storage classes, which the store may bill "+
		"or move to a dearer tier: --sample sets the share\n", float64(v.Sample.of(cold))/1e6, float64(cold)/1e6)
	return err
}

// describeUnread says which segments the sample has left out, if any.
func (v *Verification) describeUnread() string {
	if v.unreadCount == 0 {
		return ""
	}
	return fmt.Sprintf("the records of %s with %.1f MB. Their indexes and the sizes of their objects were checked; "+
		"damage among these records would not be noticed", textfmt.Count(v.unreadCount, "segment"),
		float64(v.unreadBytes)/1e6)
}
