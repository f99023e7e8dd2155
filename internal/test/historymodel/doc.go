// Package historymodel tests that history stays right when features meet. It draws sequences of
// operations, plays them on brokers in this process with a real Postgres and a directory as bucket,
// and compares after each step what clients see with a model (docs/internals/testing.md).
//
//	model_test.go     what clients must see; it knows nothing of how Varve works
//	check_test.go     reads the cluster, and holds it against the model
//	bucket_test.go    holds the bucket alone against a consumer
//	op_*_test.go      the operations. A new one is a call of register, in a file of its own
//	sequence_test.go  draws and plays sequences
//	shrink_test.go    makes one that fails shorter
//	testdata/*.txt    sequences that have failed once
//
// The brokers' periodic jobs run only when a step asks for them, so a sequence repeats.
package historymodel
