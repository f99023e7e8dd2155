package archtest

// module is the import path of the repository.
const module = "varve/"

// layers ranks the rooms: a room imports only from rooms of lower rank, or from itself. The longest
// prefix of a package's directory counts.
var layers = []struct {
	prefix string
	rank   int
}{
	{"cmd", 15},
	{"internal/cli", 14},
	{"internal/cli/doctor", 13},
	{"internal/broker", 12},
	{"console", 11}, {"exporter", 11}, {"internal/registry/rest", 11},
	{"internal/table/catalog", 11}, {"internal/table/s3proxy", 11}, {"internal/table/credentials", 3},
	{"internal/httpapi", 10}, {"internal/table/snippet", 1},
	{"internal/admin", 9},
	{"internal/client/kafkaops", 8}, {"internal/bucket/buckets", 8}, {"internal/broker/authconfig", 8}, {"internal/cli/logdump", 8},
	{"internal/admin/movein", 7}, {"internal/client/clusterfile", 7}, {"internal/client/kafkaclient", 7},
	{"internal/registry/importer", 8}, {"internal/registry/dryrun", 7},
	{"internal/cluster/recordage", 6}, {"internal/client/aclcheck", 6}, {"internal/cli/kube", 6},
	{"server", 5}, {"backup", 5}, {"internal/auth/clienttls", 5}, {"internal/share", 4},
	{"ingest", 3}, {"fetch", 3}, {"tiering", 3}, {"coordinator", 3},
	{"replica", 2}, {"membership", 2}, {"security", 2}, {"quota", 2}, {"audit", 2}, {"internal/cluster/visible", 2},
	{"internal/protocol/commitsearch", 2}, {"internal/inventory/tombstone", 2}, {"internal/auth/userlock", 2},
	{"internal/cluster/offsetsfeed", 3}, {"internal/cluster/balancer", 3}, {"internal/cluster/planner", 2},
	{"internal/broker/loadreport", 2},
	{"internal/protocol/peerclient", 2}, {"internal/protocol", 2}, {"internal/share/deadletter", 2},
	{"internal/registry/changelog", 4}, {"internal/registry/changelog/logstore", 0},
	{"commitlog", 1}, {"metadata", 1}, {"internal/auth/keyfile", 1}, {"internal/registry/validation", 2},
	{"internal/share/sharestate", 1}, {"internal/share/persister", 2},
	{"internal/registry", 3}, {"internal/registry/client", 1}, {"internal/registry/serde", 1},
	{"internal/registry/catalog", 0}, {"internal/registry/schema", 0}, {"internal/registry/formats", 0},
	{"internal/registry/avro", 0}, {"internal/registry/protobuf", 0}, {"internal/registry/jsonschema", 0},
	{"internal/table/feed", 4}, {"internal/table/source", 2}, {"internal/table/commit", 4},
	{"internal/table/rewrite", 4}, {"internal/table/work", 4}, {"internal/table/convert", 4},
	{"internal/table/avrorow", 2}, {"internal/table/protorow", 2}, {"internal/table/jsonrow", 2},
	{"internal/table/rowvalue", 2},
	{"internal/table/columns", 2}, {"internal/table/datafile", 2}, {"internal/table", 1}, {"internal/table/iceberg", 0},
	{"commitlog/record", 0}, {"internal", 0}, {"migrations", 0}, {"testdata/flights", 0},
	{"internal/protocol/kafkaerr", -1}, // every room may refuse something
}

const whyLayers = "a room imports only rooms below it (docs/architecture.md): what it needs from beside or above, it " +
	"declares as an interface that internal/broker fills in"

// leaves are implementations that only the binary and tests may choose: packages, or with a slash
// at the end all packages below that directory.
var leaves = []string{"internal/store/postgres", "tiering/"}

// assemblers may import leaves.
var assemblers = []string{"cmd", "internal/cli", "internal/broker", "internal/admin", "internal/bucket/buckets",
	"internal/cli/doctor"}

const whyLeaves = "only assemblers build implementations; " +
	"a package that imports one cannot be tested with, or run on, another"

// free are the rooms that only tests and measurements use: they stand outside of the layers, and
// nothing else imports them.
var free = []string{"e2e", "bench", "internal/test", "internal/test/archtest", "internal/test/lint", "tiering/buckettest"}

const whyFree = "a helper of tests in the product would bring test servers and their licences with it"

// partOrder ranks the packages below two directories. Each imports only those of lower rank.
var partOrder = map[string]map[string]int{
	"internal/store": {"db": 1, "schema": 2, "access": 3, "shares": 3, "groups": 4, "txn": 5,
		"image": 6, "deletions": 7, "cluster": 8, "topics": 9, "manifest": 10, "erase": 11, "clone": 12,
		"reconcile": 13, "restore": 14, "schemas": 3, "tables": 3},
	"tiering/internal": {"objstore": 1, "segment": 2, "manifest": 3, "tail": 3, "reader": 4, "tier": 4,
		"replay": 4, "upload": 5, "retention": 5, "rewrite": 5, "rebuild": 5, "clone": 5, "ship": 5},
}

const whyPartOrder = "a part of the metadata store or the tier imports only those of lower rank in partOrder, so " +
	"that operations do not depend on each other; add a new part there and to docs/architecture.md"

// A ban keeps an import in the rooms that it names.
type ban struct {
	imports []string // path, or prefix when it ends with a slash
	only    []string // directories, subdirectories included
	tests   bool     // _test.go files and free rooms are exempt
	why     string
}

var bans = []ban{
	{[]string{"github.com/jackc/"}, []string{"internal/store/postgres", "migrations", "internal/test/testpg",
		"internal/cli/pgserver"}, false,
		"SQL lives in one place, where the order of row locks and the fences are; a query elsewhere would escape both"},
	{[]string{"github.com/golang-migrate/"}, []string{"internal/store/postgres", "migrations"}, false,
		"the schema has one owner, which also serializes migrations"},
	{[]string{"github.com/aws/"}, []string{"tiering/s3", "tiering/minio", "internal/table/s3proxy"}, true,
		"each object store SDK stays in its driver, or its types and retries leak into the tier"},
	{[]string{"github.com/parquet-go/"}, []string{"internal/table/datafile"}, true,
		"one package knows which parts of Parquet all engines read"},
	{[]string{"github.com/minio/"}, []string{"tiering/minio"}, true,
		"each object store SDK stays in its driver, or its types and retries leak into the tier"},
	{[]string{"github.com/spf13/cobra", "github.com/spf13/cobra/", "github.com/spf13/pflag"}, []string{"internal/cli"},
		true, "only commands know flags; other packages get a Config with documented fields"},
	{[]string{"github.com/spf13/viper"}, []string{"internal/config/configfile"}, true,
		"configuration is read in one place; other packages get a Config with documented fields"},
	{[]string{module + "membership"}, []string{"internal/broker", "membership"}, true,
		"this broker's membership has one user, which gives other packages an image or a function"},
	{[]string{"net", "net/http"}, []string{"server", "cmd", "replica/transport", "internal/store/postgres",
		"internal/cli/pgserver", "tiering/s3", "tiering/minio", "security", "console", "internal/registry/rest",
		"internal/cli", "internal/broker", "internal/httpapi", "internal/bucket/buckets", "internal/admin/verify",
		"internal/cli/doctor", "internal/cli/kube", "internal/registry/client", "internal/table/catalog",
		"internal/table/s3proxy"}, true,
		"connections belong to the server and the transport, which bound, time out and close them"},
	{[]string{"log"}, nil, false,
		"the standard logger is global and has no levels; rooms get a *slog.Logger"},
	{[]string{"io/ioutil", "math/rand", "github.com/pkg/errors"}, nil, false,
		"superseded by os and io, math/rand/v2, and errors"},
}

// fileCalls are the functions of package os that touch files.
var fileCalls = set("Chmod", "Chown", "Chtimes", "Create", "CreateTemp", "Link", "Lstat", "Mkdir", "MkdirAll",
	"MkdirTemp", "Open",
	"OpenFile", "ReadDir", "ReadFile", "Remove", "RemoveAll", "Rename", "Stat", "Symlink", "Truncate", "WriteFile")

// fileRooms may call them: directories or files. tiering/cache is the disk cache of the tier;
// pgserver keeps a private Postgres's directory; security reads certificates; audit appends to its
// log, which others may move away; kube reads the token of its pod.
var fileRooms = []string{"internal/base/vfs", "tiering/file", "tiering/cache", "internal/cli/pgserver", "security", "audit",
	"cmd", "internal/cli", "internal/config/configfile", "internal/admin/verify", "internal/cli/doctor",
	"internal/cli/logdump", "internal/base/textinput", "internal/cli/kube"}

const whyFiles = "files are touched through internal/base/vfs, so that tests can lose power, fill the disk and fail a " +
	"sync at any operation; a bucket driver that keeps objects in files joins fileRooms in internal/test/archtest"

// clockCalls are the functions of package time that read the clock or wait for it.
var clockCalls = set("Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick")

// pureRooms are the directories, without those below them, in which all but the tests is pure: no
// clock, no goroutine, no log.
var pureRooms = []string{"metadata", "quota", "internal/cluster/planner", "internal/share/delivery"}

// impureImports bring what a pure room must not have.
var impureImports = set("context", "log/slog", "sync", "sync/atomic", "github.com/prometheus/client_golang/prometheus")

const whyValues = "every room imports these values and rules, and tests them without waiting; what lives and waits " +
	"belongs to membership"

// pure are the files of pure rules in other rooms: state machines and decisions.
var pure = []string{
	"coordinator/hash.go", "coordinator/machine.go", "coordinator/alarms.go",
	"coordinator/group/group.go", "coordinator/group/event.go", "coordinator/group/migrate.go",
	"coordinator/group/retention.go", "coordinator/group/offset_access.go",
	"coordinator/group/classic.go", "coordinator/group/classic_join.go", "coordinator/group/classic_static.go",
	"coordinator/group/classic_rebalance.go", "coordinator/group/classic_sync.go",
	"coordinator/group/classic_leave.go", "coordinator/group/classic_state.go",
	"coordinator/group/consumer.go", "coordinator/group/consumer_beat.go", "coordinator/group/consumer_admit.go",
	"coordinator/group/consumer_old_members.go", "coordinator/group/consumer_subscribe.go",
	"coordinator/group/consumer_reconcile.go", "coordinator/group/consumer_assign.go",
	"coordinator/group/consumer_save.go", "coordinator/group/consumer_state.go",
	"coordinator/group/saves.go", "coordinator/group/share.go", "coordinator/group/share_beat.go",
	"coordinator/group/share_assign.go", "coordinator/group/share_event.go",
	"coordinator/txn/add.go", "coordinator/txn/deadline.go", "coordinator/txn/deliver.go",
	"coordinator/txn/end.go", "coordinator/txn/identity.go", "coordinator/txn/initialize.go",
	"coordinator/txn/list.go", "coordinator/txn/parts.go", "coordinator/txn/probe.go",
	"coordinator/txn/restore.go", "coordinator/txn/transaction.go",
	"internal/store/postgres/reckoning.go",
	"internal/table/rewrite/plan.go",
	"internal/table/commit/plan.go", "internal/table/commit/manifests.go", "internal/table/commit/upkeep.go",
	"replica/insync.go", "replica/role.go", "replica/role_image.go", "replica/role_follower.go",
	"replica/role_leader.go",
	"tiering/internal/segment/keys.go", "tiering/internal/segment/bundle.go", "tiering/internal/segment/chunks.go",
	"commitlog/record/batch.go", "commitlog/record/walk.go", "commitlog/record/rewrite.go",
	"internal/admin/health/checks.go", "internal/admin/health/balance.go", "internal/admin/health/tail.go",
	"internal/admin/health/report.go", "internal/client/clusterfile/plan.go", "internal/httpapi/gate.go",
}

const whyPure = "pure rules take now as a parameter: the same state and event give the same effects, in tests and in " +
	"the field"

func set(names ...string) map[string]bool {
	m := map[string]bool{}
	for _, n := range names {
		m[n] = true
	}
	return m
}
