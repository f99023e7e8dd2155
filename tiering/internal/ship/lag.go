package ship

import "varve/metadata"

// Lag measures what the bucket lacks now. It is safe for concurrent use once the broker has its partitions.
func (s *Shipper) Lag() metadata.TailLag { return lagOf(s.observe()) }
