package fetch

// Tell is the earlier name of MarkTold.
//
// Deprecated: Use [Session.MarkTold].
func (s *Session) Tell(given []SessionEntry, results []PartitionResult) (named []bool) {
	return s.MarkTold(given, results)
}
