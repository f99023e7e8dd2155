package archtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"varve/internal/test/testenv"
)

func TestRepositoryKeepsTheArchitecture(t *testing.T) {
	testenv.NoRace(t)
	root := "../../.."
	if _, err := os.Stat(filepath.Join(root, "go.mod")); err != nil {
		t.Fatal(err)
	}
	found, err := Check(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range found {
		t.Error(v)
	}
}

// Every rule catches what it is there for, and gives its reason.
func TestViolationsAreCaught(t *testing.T) {
	for _, c := range []struct {
		name, file, src string
		what, why       string // "": allowed
	}{
		{"upwards", "commitlog/x.go", `import "varve/replica"`, "imports replica", whyLayers},
		{"a new entry", "internal/new/x.go", "", "new entry", whyEntries},
		{"base imports only base", "internal/base/lru/x.go", `import "varve/internal/config"`, "config", whyLayers},
		{"cmd, even in a test", "internal/cli/x_test.go", `import "varve/cmd/varve/movein"`, "movein", "only forward"},
		{"a feature's values", "tiering/x.go", `import "varve/internal/table"`, "", ""},
		{"a feature's work", "tiering/x.go", `import "varve/internal/table/commit"`, "commit", whyLayers},
		{"a feature opens no store", "internal/share/x.go", `import "varve/internal/store/shares"`, "shares",
			whyLeaves},
		{"siblings", "ingest/x.go", `import "varve/fetch"`, "imports fetch", whyLayers},
		{"the log knows no topics", "commitlog/x.go", `import "varve/metadata"`, "imports metadata", whyLayers},
		{"a leaf room", "internal/base/vfs/x.go", `import "varve/commitlog"`, "imports commitlog", whyLayers},
		{"a refusal in a leaf", "commitlog/record/x.go", `import "varve/internal/protocol/kafkaerr"`, "", ""},
		{"record below the log", "commitlog/record/x.go", `import "varve/commitlog"`, "imports commitlog", whyLayers},
		{"downwards", "server/x.go", `import "varve/ingest"`, "", ""},
		{"the own room", "coordinator/group/x.go", `import "varve/coordinator"`, "", ""},
		{"a driver", "server/x.go", `import "varve/internal/store/postgres"`, "imports internal/store/postgres",
			whyLeaves},
		{"a new bucket driver", "backup/x.go", `import "varve/tiering/new"`, "imports tiering/new", whyLeaves},
		{"the tier itself", "backup/x.go", `import "varve/tiering"`, "", ""},
		{"a driver in cmd", "cmd/varve/x.go", `import "varve/internal/store/postgres"`, "", ""},
		{"a driver in a test", "server/x_test.go", `import "varve/internal/store/postgres"`, "", ""},
		{"a test helper", "server/x.go", `import "varve/internal/test/testpg"`, "imports internal/test/testpg",
			whyFree},
		{"an unknown room", "newroom/x.go", `import "varve/metadata"`, "unknown", "every room has its place"},
		{"pgx", "coordinator/x.go", `import "github.com/jackc/pgx/v5"`, "imports github.com/jackc/pgx/v5",
			"SQL lives in one place"},
		{"pgx in a test", "coordinator/x_test.go", `import "github.com/jackc/pgx/v5"`,
			"imports github.com/jackc/pgx/v5", "SQL lives in one place"},
		{"an SDK", "tiering/x.go", `import "github.com/aws/aws-sdk-go-v2/service/s3"`, "imports github.com/aws",
			"SDK stays in its driver"},
		{"an SDK in its driver", "tiering/s3/x.go", `import "github.com/aws/aws-sdk-go-v2/service/s3"`, "", ""},
		{"viper", "internal/config/x.go", `import "github.com/spf13/viper"`, "imports github.com/spf13/viper",
			"read in one place"},
		{"net", "fetch/x.go", `import "net"`, "imports net", "belong to the server"},
		{"net/url is no connection", "fetch/x.go", `import "net/url"`, "", ""},
		{"log", "server/x.go", `import "log"`, "imports log", "slog"},
		{"slog", "server/x.go", `import "log/slog"`, "", ""},
		{"files", "commitlog/x.go", "import \"os\"\nvar _, _ = os.Open(\"x\")", "uses os.Open", whyFiles},
		{"files by another name", "commitlog/x.go", "import sys \"os\"\nvar _ = sys.Remove(\"x\")", "uses os.Remove",
			whyFiles},
		{"no file", "commitlog/x.go", "import \"os\"\nvar _ = os.Getpid()", "", ""},
		{"the clock", "replica/role.go", "import \"time\"\nvar _ = time.Now()", "uses time.Now", whyPure},
		{"a deletion", "backup/x.go", "var _ = b.Delete(ctx, keys)", "calls Delete", whyDeletes},
		{"of a version", "tiering/x.go", "var _ = b.DeleteVersion(ctx, key, id)", "calls DeleteVersion", whyDeletes},
		{"from a slice", "backup/x.go", "var _ = slices.Delete(s, 0, 1)", "", ""},
		{"a capability", "backup/x.go", "var _ = b.(tiering.Copier)", "tests for Copier", whyCapabilities},
		{"a probe of a store", "replica/x.go", "var _ = cfg.Store.(newer)", "assertion", whyStores},
		{"for the real store", "backup/x.go", "var _ = db.(*postgres.Store)", "assertion", whyStores},
		{"for a query", "backup/x.go", "var _ = db.(interface{ F(context.Context) })", "assertion", whyStores},
		{"for a named query", "backup/x.go", "var _ = db.(q)\ntype q interface{ F(context.Context) }", "assertion",
			whyStores},
		{"a switch on a store", "replica/x.go", "func f() { switch store.(type) {} }", "assertion", whyStores},
		{"a case for a store", "replica/x.go", "func f() { switch x.(type) { case lossStore: } }", "assertion",
			whyStores},
		{"an older store is adapted", "replica/compat.go", "var _ = cfg.Store.(newer)", "", ""},
		{"a store in a test", "replica/x_test.go", "var _ = cfg.Store.(newer)", "", ""},
		{"no store", "server/x.go", "var _ = resp.(interface{ Default() })", "", ""},
		{"a duration", "replica/role.go", "import \"time\"\nvar _ = time.Second", "", ""},
		{"the clock among the values", "metadata/new.go", "import \"time\"\nvar _ = time.Now()", "uses time.Now",
			whyValues},
		{"a duration among the values", "metadata/new.go", "import \"time\"\nvar _ = time.Second", "", ""},
		{"a goroutine among the values", "metadata/new.go", "func f() { go f() }", "starts a goroutine", whyValues},
		{"a log among the values", "metadata/new.go", `import "log/slog"`, "imports log/slog", whyValues},
		{"the clock in their tests", "metadata/new_test.go", "import \"time\"\nvar _ = time.Now()", "", ""},
		{"upwards in the store", "internal/store/erase/x.go",
			`import "varve/internal/store/restore"`, "imports internal/store/restore",
			whyPartOrder},
		{"between jobs of the tier", "tiering/internal/upload/x.go", `import "varve/tiering/internal/retention"`,
			"imports tiering/internal/retention", whyPartOrder},
		{"old copies in the new path", "tiering/internal/compact/x.go", `import "varve/tiering/internal/logcopy"`,
			"imports tiering/internal/logcopy", whyPartOrder},
		{"old copies in uploads", "tiering/internal/upload/x.go", `import "varve/tiering/internal/logcopy"`,
			"imports tiering/internal/logcopy", whyPartOrder},
		{"a job with all state", "tiering/internal/merge/x.go", "type Merger struct{ *tier.State }", "embeds",
			whyStateEmbedders},
		{"one that is listed", "tiering/internal/pin/x.go", "type Pinner struct{ *tier.State }", "", ""},
		{"another way to upload", "tiering/x.go", "var _ = up.UploadSealed(ctx, p)", "UploadSealed", whyUploads},
		{"the uploader's own", "tiering/internal/upload/x.go", "var _ = up.UploadSealed(ctx, p)", "", ""},
		{"the clock in the store", "internal/store/postgres/new.go", "import \"time\"\nvar _ = time.Now()", "", ""},
		{"membership in cmd", "internal/broker/x.go", `import "varve/membership"`, "", ""},
		{"membership in a test", "tiering/x_test.go", `import "varve/membership"`, "", ""},
		{"membership elsewhere", "server/x.go", `import "varve/membership"`, module + "membership", "one user"},
		{"membership uses the rules", "membership/x.go", `import "varve/metadata"`, "", ""},
		{"testdata is not ours", "server/testdata/x.go", `import "log"`, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := fstest.MapFS{}
			for _, name := range pure {
				fsys[name] = &fstest.MapFile{Data: []byte("package p\n")}
			}
			src := strings.ReplaceAll(c.src, `"varve/`, `"`+module) // the module may get another path
			fsys[c.file] = &fstest.MapFile{Data: []byte("package p\n" + src + "\n")}
			found, err := Check(fsys)
			if err != nil {
				t.Fatal(err)
			}
			switch {
			case c.what == "" && len(found) > 0:
				t.Errorf("%v", found)
			case c.what != "" && (len(found) != 1 || !strings.Contains(found[0].What, c.what) ||
				!strings.Contains(found[0].String(), c.why)):
				t.Errorf("found %v, want %q because %q", found, c.what, c.why)
			}
		})
	}
}

func TestDeadNamesAreReported(t *testing.T) {
	found, err := Check(fstest.MapFS{})
	if err != nil || len(found) != len(pure) {
		t.Errorf("%v, %v", found, err)
	}
}
