package historymodel

import (
	"varve/internal/config/feature"
	"varve/internal/test/testpg"
)

// oldLevel is the step with which a cluster begins at the last level that compacts on the disks.
const oldLevel = "old-level"

var _ = register(operation{name: oldLevel, run: func(w *world, _ []string) {
	need(!w.isSetUp())
	w.built.StoreLevel(w.t, feature.Takeover)
	w.setUp()
}})

// upgrade raises the feature level. Compacted logs are handed over by their next upload.
var _ = register(operation{name: "upgrade", weight: 2, always: true, draw: noArguments,
	run: func(w *world, _ []string) {
		need(w.whole() && w.level() < feature.Newest)
		w.client("cluster", "upgrade").expect(true, "cluster upgrade")
	}})

// level asks Postgres, because a restore may have taken an upgrade back.
func (c *cluster) level() feature.Level {
	return testpg.Value[feature.Level](c.t, c.sql, `SELECT value::smallint FROM broker_config WHERE name = $1`,
		feature.Name)
}
