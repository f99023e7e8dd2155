// Package replay turns tail objects into ordinary segments, for a restore and for a leader whose
// partition has lost its disks.
//
// An Index has the directories of all objects, or of those that a Survey finds a takeover to need.
// From these alone, each partition's slices are chosen.
// Then each object is read once, into a scratch file from which the segments are built.
package replay
