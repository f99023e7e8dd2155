package txn

// asComplete returns nil for another program's Store, which does not tell the offsets of a commit. Commits then get no
// records for the bucket: a restore would take a record without offsets for a transaction that has moved no group.
func asComplete(store Store) completeStore {
	complete, _ := store.(completeStore)
	return complete
}
