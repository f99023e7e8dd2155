package group

// asComplete returns nil for another program's Store that cannot keep share groups. Their requests are refused then.
func asComplete(store Store) completeStore {
	complete, _ := store.(completeStore)
	return complete
}
