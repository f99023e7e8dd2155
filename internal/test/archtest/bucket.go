package archtest

import "go/ast"

// bucketInternals are the handle, the checks of a bucket, and the collector.
var bucketInternals = []string{"internal/bucket", "internal/inventory/gc"}

// deleters may delete from a bucket without the collector, because their objects are no cluster's data.
var deleters = set(
	"internal/cli/doctor/bucket.go",       // its own probes
	"internal/admin/liveness/probe.go",    // its own probes, in a bucket that another cluster may own
	"internal/admin/tiermove/copy.go",     // copies whose originals are gone
	"internal/admin/tiermove/stores.go",   // the brokers' probe
	"internal/admin/restore/clone.go",     // what an interrupted clone has left in a place without a cluster
	"internal/table/publish/unpublish.go", // entries in Glue, which are only pointers
)

// deleteArguments tells a bucket's methods from their namesakes, by the number of arguments.
var deleteArguments = map[string]int{"Delete": 2, "DeleteVersion": 3}

const whyDeletes = "only gc.Collector deletes data, after its checks of owner, clock, failover and pending restore; " +
	"if this deletes no data from a bucket, add the file to deleters in internal/test/archtest"

var capabilities = set("VersionStore", "Versioned", "SoftDeleter", "Copier")

const whyCapabilities = "only bucket.Handle inspects a driver, once it is connected: call the method on bucket.Of(b)"

// checkBucketUse reports what bypasses the collector or the handle.
func (f *file) checkBucketUse() {
	if f.test || inAny(f.dir, bucketInternals) {
		return
	}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			sel, ok := n.Fun.(*ast.SelectorExpr)
			if ok && len(n.Args) > 0 && deleteArguments[sel.Sel.Name] == len(n.Args) && !deleters[f.name] {
				f.add(n, whyDeletes, "calls %s", sel.Sel.Name)
			}
		case *ast.TypeAssertExpr:
			if sel, ok := n.Type.(*ast.SelectorExpr); ok && capabilities[sel.Sel.Name] {
				f.add(n, whyCapabilities, "tests for %s", sel.Sel.Name)
			}
		}
		return true
	})
}
