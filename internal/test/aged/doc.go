// Package aged gives a cluster a synthetic history of any length. Generate inserts the rows of segments and table
// files, and a Store makes their objects up when they are read or listed. So petabytes take only the space of their
// rows.
//
//	store := aged.NewStore("p/")
//	c := testcluster.New(t, testcluster.MockBucket(store))
//	// create the topic with retention.ms=-1
//	c.StopAll(t)
//	err := aged.Generate(ctx, c.DatabaseURL(), store, &aged.Topic{Name: "orders", Segments: 8760})
//	c.StartAll(t)
//
// All objects pass `varve tier verify`. They differ from real ones in these ways:
//
//   - All batches have the same uncompressed records, without keys or producers. Timestamps rise evenly.
//   - A table file has one row, and is padded to the size at which it is no longer merged.
//   - The Store cannot copy them, and they have no versions.
//
// The package's tests check that jobs, commands and console pages cost no more on a longer history: see
// docs/internals/testing.md.
package aged
