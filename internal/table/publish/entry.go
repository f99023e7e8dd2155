package publish

import (
	"maps"
	"strings"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/table/glue"
	"varve/internal/table/iceberg"
	"varve/metadata"
)

// The parameters of an entry. Those of Varve's own are all the state that publishing has.
const (
	typeParameter     = "table_type"
	metadataParameter = "metadata_location"
	previousParameter = "previous_metadata_location"

	clusterParameter   = "varve.cluster.id"
	topicParameter     = "varve.topic.id"
	topicNameParameter = "varve.topic.name" // only for people
	namespaceParameter = "varve.namespace"
	// sentParameter differs from metadataParameter once somebody else has committed.
	sentParameter = "varve.metadata.location"
)

// A slot is the place of a topic's table that engines see.
type slot struct {
	topic  metadata.TopicID
	latest bool
}

func slotOf(t *table.Table) slot { return slot{t.Topic, t.Latest} }

func (s slot) table() table.Table { return table.Table{Topic: s.topic, Latest: s.latest} }

// holderOf returns the table for which this cluster has made an entry.
func holderOf(entry *glue.Table) slot {
	topic, _ := uuid.Parse(entry.Parameters[topicParameter]) // what is no UUID names no table
	return slot{topic, entry.Parameters[namespaceParameter] == table.LatestNamespace}
}

func isOfCluster(entry *glue.Table, cluster uuid.UUID) bool {
	return entry.Parameters[clusterParameter] == cluster.String()
}

func hasForeignCommit(entry *glue.Table) bool {
	return entry.Parameters[metadataParameter] != entry.Parameters[sentParameter]
}

// isWanted reports whether t is to have an entry, now or as soon as it can be served.
func isWanted(t *table.Table) bool { return !t.Successor && !t.Deleted && !t.Purged }

func nameOf(t *table.Table) string { return glue.TableName(t.TopicName, t.Latest) }

// entryOf returns the entry of t. It keeps what people have added to old, which may be empty.
func entryOf(t *table.Table, cluster uuid.UUID, location iceberg.Location, old *glue.Table) glue.Table {
	entry := *old
	entry.Name = nameOf(t)
	entry.TableType = "EXTERNAL_TABLE"

	entry.Parameters = map[string]string{}
	maps.Copy(entry.Parameters, old.Parameters)
	delete(entry.Parameters, previousParameter) // that file is soon deleted
	entry.Parameters[typeParameter] = "ICEBERG"
	entry.Parameters[metadataParameter] = location.Path(t.ServedKey())
	entry.Parameters[sentParameter] = location.Path(t.ServedKey())
	entry.Parameters[clusterParameter] = cluster.String()
	entry.Parameters[topicParameter] = t.Topic.String()
	entry.Parameters[topicNameParameter] = t.TopicName
	entry.Parameters[namespaceParameter] = t.Namespace()

	comments := map[string]string{}
	for _, c := range old.StorageDescriptor.Columns {
		comments[c.Name] = c.Comment
	}
	columns := glue.Columns(t.Schema)
	for i := range columns {
		columns[i].Comment = comments[columns[i].Name]
	}
	entry.StorageDescriptor = glue.StorageDescriptor{
		Location: strings.TrimSuffix(location.Path(t.Prefix()), "/"),
		Columns:  columns,
	}
	return entry
}
