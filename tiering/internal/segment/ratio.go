package segment

// CompressionRatio returns the share of its size that a segment like sample, which is not empty, takes
// in the bucket with compression on, at the default level.
func CompressionRatio(sample []byte) float64 {
	stored := len(encodeFrame(nil, sample))
	if len(sample) < minCompressBytes || !pays(int64(stored), int64(len(sample))) {
		return 1
	}
	return float64(stored) / float64(len(sample))
}
