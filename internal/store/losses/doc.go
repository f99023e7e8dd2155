// Package losses stores which acknowledged records are or may be gone, until an operator accepts that.
//
// A loss is written before the partition takes new records, and where possible in the transaction that gives the
// old ones up. So no crash can drop the report. Repeating a report is harmless, also after its acceptance.
//
// The losses of a deleted topic are not listed. They return if the topic is restored, and go when it no longer can be.
// __consumer_offsets has none: it is written again from Postgres.
package losses
