// Package memory divides the memory of a broker among the things that grow with its clients.
//
// Limit finds out how much there is. A Budget gives each use a fixed share, so that no use can
// starve another. Whoever holds bytes of a Pool never waits for more of the same one. Requests may
// wait for decompression, and uploads for key filters, but not the reverse. So waits form no cycle.
package memory
