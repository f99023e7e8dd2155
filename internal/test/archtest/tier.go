package archtest

import (
	"go/ast"
	"go/types"
	"path"
)

// stateEmbedders are the types that embed *tier.State, as package.Name. The list may only shrink.
var stateEmbedders = set("pin.Pinner", "rebuild.Restorer", "rebuild.tailReplayer", "repair.Repairer",
	"retention.Enforcer", "retention.Sweeper", "retention.Trimmer", "ship.Sweeper", "ship.tracker",
	"upload.Uploader")

const whyStateEmbedders = "a type that embeds all of the tier's state does not say what it needs: give it a Config, " +
	"and run work on led partitions as a tier.LeaderJob"

const uploadPackage = "tiering/internal/upload"

const whyUploads = "there is one way to ask for an upload: pass a tier.UploadRequest to the uploader's Request or Await"

// checkTierJobs reports jobs of the tier that bypass its runner or its uploader.
func (f *file) checkTierJobs() {
	if f.test || !in(f.dir, "tiering") {
		return
	}

	ast.Inspect(f.ast, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			name := path.Base(f.dir) + "." + n.Name.Name
			if embedsState(n.Type) && !stateEmbedders[name] {
				f.add(n, whyStateEmbedders, "%s embeds *tier.State", name)
			}
		case *ast.SelectorExpr:
			if n.Sel.Name == "UploadSealed" && f.dir != uploadPackage {
				f.add(n, whyUploads, "uses UploadSealed")
			}
		}
		return true
	})
}

func embedsState(t ast.Expr) bool {
	structure, isStruct := t.(*ast.StructType)
	if !isStruct {
		return false
	}
	for _, field := range structure.Fields.List {
		if len(field.Names) == 0 && types.ExprString(field.Type) == "*tier.State" {
			return true
		}
	}
	return false
}
