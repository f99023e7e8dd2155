package upload

import (
	"context"

	"varve/metadata"
	"varve/tiering/internal/tier"
)

// Flush seals the logs whose newest records somebody wants in the bucket (Wishes), of those that
// are led here. The uploads that follow take them.
func (up *Uploader) Flush(ctx context.Context) {
	wanted, err := up.Store.WantedUploads(ctx)
	if err != nil {
		up.Log.Debug("wanted uploads are looked up later", "error", err)
		return
	}
	for _, tp := range wanted {
		if err := up.acknowledgeFlush(ctx, tp); err != nil && ctx.Err() == nil {
			up.Log.Warn("sealing a log whose upload is wanted will be tried again", "topic", up.TopicName(tp),
				"partition", tp.Partition, "error", err)
		}
	}
}

// acknowledgeFlush seals the log of tp, if this broker leads it, and says how far it goes.
func (up *Uploader) acknowledgeFlush(ctx context.Context, tp metadata.TopicPartition) error {
	p, err := up.Config.Partitions.Partition(tp)
	if err != nil || !p.Leading() {
		return nil // another broker answers
	}

	// A new leader may not know yet how far its predecessor's high watermark was. It answers in a
	// later pass.
	if !p.Caught() {
		return nil
	}

	// Who asks may be a follower whose disk fills up, so the upload waits for no transaction if it need not. The pass
	// that is running takes the segments: to wake another would repeat this without a pause while the promise fails.
	o := p.Offsets()
	request := tier.UploadRequest{End: o.End, PassOpen: up.MayUploadOpen(p), Reason: "a follower or a command"}
	if err := up.accept(p, request); err != nil {
		return err
	}
	up.Copies.EndPause(tp)

	unhindered := o.LastStable
	if request.PassOpen {
		unhindered = o.HighWatermark
	}
	return up.Store.PromiseUpload(ctx, tp, o.HighWatermark, unhindered)
}
