package segmentpage

import "context"

type offsetKey struct{}

// WithOffset narrows tiering.Manager.SegmentTimes, whose signature is released, to the first few segments that end
// behind offset.
func WithOffset(ctx context.Context, offset int64) context.Context {
	return context.WithValue(ctx, offsetKey{}, offset)
}

// OffsetOf returns what WithOffset has set.
func OffsetOf(ctx context.Context) (offset int64, ok bool) {
	offset, ok = ctx.Value(offsetKey{}).(int64)
	return offset, ok
}
