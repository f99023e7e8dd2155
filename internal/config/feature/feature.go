// Package feature lists the feature levels of a cluster, like Kafka's metadata.version. Brokers
// write a format that older ones cannot read only at the level that enables it, and only an
// operator raises the level. Until then, going back to the older version is a restart.
//
// Levels 1 to 5 are released and closed: their brokers would not know a format that is added to them.
// All new formats until the next release share level 6.
//
// To add a level, add a constant and its row in steps. Code that writes the new format asks
// metadata.Image.CheckLevel first. Code that reads it must not ask: a restore from an earlier
// backup has the level of that time.
package feature

// Level is a feature level. Each includes those below it. 0 is unknown.
type Level int16

// The levels. Their numbers are stored, and never change.
const (
	// Initial is what release 4e95ecd supports.
	Initial Level = 1
	// Transactions is what release 86d9cafb supports.
	Transactions Level = 2
	// Enforced is the first level whose brokers know of levels. From here on, a broker that supports
	// less than the cluster's level cannot register.
	Enforced Level = 3
	// Journal lets log directories have a journal, with which no older broker opens them after a crash.
	Journal = Enforced
	// Tail lets brokers ship tail objects, in which older brokers would not erase.
	Tail = Enforced
	// CompressedSegments lets segments be compressed in the bucket, where no older broker can read them.
	CompressedSegments = Enforced
	// ShareGroups lets clients form share groups, which older brokers can neither load nor serve.
	ShareGroups = Enforced
	// SchemaValidation lets topics demand schemas, which older brokers would not check.
	SchemaValidation = Enforced
	// Tables lets topics have Iceberg tables, which older brokers would neither fill nor erase in.
	Tables = Enforced
	// Takeover lets any broker go on from the bucket after a clean stop. Older ones would abort open transactions.
	// It is what release 5ea2d264 supports.
	Takeover Level = 4
	// KeyFilters lets .idx objects have key filters, whose noncurrent versions older brokers would not erase.
	KeyFilters = Takeover
	// RetainUnfinished lets retention wait for share groups, which older brokers would not do.
	RetainUnfinished = Takeover
	// TableRebuilds lets a topic have several tables, and columns have variants, which older brokers would mix up.
	TableRebuilds = Takeover
	// CatalogKey puts a part of the catalog's key into the bucket, where older brokers do not look.
	CatalogKey = Takeover
	// CommitRecords lets leaders ship descriptions of transactions. A restore would miss those of older ones.
	CommitRecords = Takeover
	// Mirrors lets topics follow another cluster. Older brokers would let producers write to them.
	Mirrors = Takeover
	// BucketMoves lets the bucket move to another store. Older brokers would stay behind.
	BucketMoves = Takeover
	// BucketReplication lets topics replicate through the bucket. Older brokers would acknowledge too early.
	BucketReplication = Takeover
	// MirrorContexts lets a mirror have its own registry context. Older brokers would decode its records by the ids of
	// the default one, and could not change its link. It is what release 671b2324 supports.
	MirrorContexts Level = 5
	// BucketInSync lets the bucket join the ISR. Older brokers would neither take it out nor obey a fence.
	BucketInSync = MirrorContexts
	// BucketCompaction lets leaders compact in the bucket. Older brokers would compact their own logs, and upload
	// those.
	BucketCompaction = MirrorContexts
	// DecodedKeys lets tables and erasures compare decoded keys. Older brokers would compare their bytes.
	DecodedKeys = MirrorContexts
)

// Name is the feature in Kafka's ApiVersions and UpdateFeatures, and so in kafka-features.sh.
const Name = "varve.version"

// A Step is a level, and what it adds to the one below.
type Step struct {
	Level   Level  `json:"level"`
	Enables string `json:"enables"`
}

// steps has all levels, in order.
var steps = [...]Step{
	{Initial, "topics, groups and tiered storage"},
	{Transactions, "transactions, erasure, copies of compacted topics in the bucket, uploads past a damaged segment"},
	{Enforced, "refusal of brokers that are too old for the cluster's level, the journal for small appends" +
		", tail objects, compressed segments, share groups"},
	{Takeover, "takeover of partitions from the bucket after a clean stop, key filters, latest-value tables, " +
		"widening of columns, consistent restores of transactions, mirrors, replication through the bucket, " +
		"moves to another store"},
	{MirrorContexts, "a registry context for each mirror, takeover of partitions from the bucket after a crash, " +
		"compaction in the bucket, decoded keys in tables and erasures"},
}

// Newest is the highest level that this program supports.
const Newest = Level(len(steps))

// Above returns the steps that a cluster at level l has yet to take. It is empty, and not nil, if
// there are none.
func Above(l Level) []Step {
	return append([]Step{}, steps[min(max(l, 0), Newest):]...)
}
