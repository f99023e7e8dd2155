package tier

import "varve/internal/config/feature"

// An UploadRequest asks for segments of a led partition before the upload job would take them by itself.
type UploadRequest struct {
	// End is the offset below which records are wanted. The active segment is sealed if it has some of them. 0: only
	// what is sealed already.
	End int64
	// PassOpen lets the segments below End go although transactions are open in them, if State.MayUploadOpen.
	PassOpen bool
	// Reason says what waits for the upload, such as "a stop". It is for errors.
	Reason string
}

// RequestUpload is upload.Uploader.Request, for the other jobs.
type RequestUpload func(Partition, UploadRequest) error

// MayUploadOpen reports whether segments of p may be uploaded with open transactions. Those of a log that was compacted
// on the disk may not: its copy has to reach the markers of all its transactions.
func (s *State) MayUploadOpen(p Partition) bool {
	return MayHaveGaps(p) && (s.Config.Image == nil || s.Config.Image().CheckLevel(feature.BucketInSync) == nil)
}
