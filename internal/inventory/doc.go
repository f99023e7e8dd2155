// Package inventory lists every kind of state that a cluster stores: its keys in the bucket, its SQL tables, its
// files in log.dirs, and its role in each operation that has to cover all state.
//
// The list is data, so that every layer can import it. An operation keeps its steps in a map by kind, and asks [Order]
// in which order to run them; that fails if a step is missing. An operation that vouches for something collects
// [Reports], in which a kind without a report counts as not checked.
//
// To add state, declare it in [Kinds], write the steps that Order then demands, make it appear in
// TestAllStateIsClaimed, and run
//
//	go test ./internal/inventory -run TestStateDoc -update
package inventory
