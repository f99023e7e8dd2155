package membership

// asCompleteLogDirs returns nil for another program's LogDirs. A stuck directory then yields its replicas, but the
// cluster does not learn why.
func asCompleteLogDirs(store LogDirs) completeLogDirs {
	complete, _ := store.(completeLogDirs)
	return complete
}

// asTroubled returns nil for another program's Controllers that cannot be watched. Only the Node's own calls then
// show an outage.
func asTroubled(store Controllers) troubled {
	complete, _ := store.(troubled)
	return complete
}
