// Code generated from the API of release cb6c68d2. DO NOT EDIT.
// That API is frozen. Change a body here only to keep its behaviour when the internal package changes.

package clusterfile

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/client/clusterfile"
	"varve/metadata"
)

// An ACL is one operation of an entry under acls.
type ACL = clusterfile.ACL

// An Action is what a step does.
type Action = clusterfile.Action

// Change is [clusterfile.Change].
const Change = clusterfile.Change

// A Cluster is how the things are now that a file names.
type Cluster = clusterfile.Cluster

// ClusterName is the name of the cluster as the resource of an ACL.
const ClusterName = clusterfile.ClusterName

// Create is [clusterfile.Create].
const Create = clusterfile.Create

// DefaultEntity stands for every user, client id or address that has no quota of its own.
const DefaultEntity = clusterfile.DefaultEntity

// Delete is [clusterfile.Delete].
const Delete = clusterfile.Delete

// DescribeACL returns an ACL in words, without its principal.
func DescribeACL(a metadata.ACL) string {
	return clusterfile.DescribeACL(a)
}

// DescribeEntity returns whom a quota is for, as in user=alice,client-id=<default>.
func DescribeEntity(e metadata.QuotaEntity) string {
	return clusterfile.DescribeEntity(e)
}

// EntityNames returns the name of each part that e has, by its type.
func EntityNames(e metadata.QuotaEntity) map[string]string {
	return clusterfile.EntityNames(e)
}

// EntityPart returns the part of e that has one of EntityTypes. For another type it returns nil.
func EntityPart(e *metadata.QuotaEntity, kind string) *metadata.QuotaPart {
	return clusterfile.EntityPart(e, kind)
}

// EntityTypes are the parts that say whom a quota is for, by their names in Kafka's protocol.
var EntityTypes = clusterfile.EntityTypes

// An Entry is what all entries of a file have.
type Entry = clusterfile.Entry

// A File says how some things in a cluster shall be. It says nothing about the others.
type File = clusterfile.File

// FormatQuota writes the value of a quota with all its digits.
func FormatQuota(value float64) string {
	return clusterfile.FormatQuota(value)
}

// A Kind is what a step is about.
type Kind = clusterfile.Kind

// A Mistake is a reason why a file cannot be applied.
type Mistake = clusterfile.Mistake

// NameEntity sets the part of e that has the type kind.
func NameEntity(e *metadata.QuotaEntity, kind string, name string) error {
	return clusterfile.NameEntity(e, kind, name)
}

// OfACL is [clusterfile.OfACL].
const OfACL = clusterfile.OfACL

// OfBrokers is [clusterfile.OfBrokers].
const OfBrokers = clusterfile.OfBrokers

// OfQuota is [clusterfile.OfQuota].
const OfQuota = clusterfile.OfQuota

// OfSchema is the Kind of steps about a subject. Plan returns none: they need the schema registry.
const OfSchema = clusterfile.OfSchema

// OfTopic is [clusterfile.OfTopic].
const OfTopic = clusterfile.OfTopic

// OfUser is [clusterfile.OfUser].
const OfUser = clusterfile.OfUser

// Parse reads all YAML documents of a file, which may be Strimzi's KafkaTopic resources.
// If there are mistakes, it returns them by line, and the file is of no use.
// No mistake repeats what stands in place of a password.
func Parse(text string) (*File, []Mistake) {
	return clusterfile.Parse(text)
}

// ParseOperation reads what an ACL allows or denies.
func ParseOperation(text string) (kmsg.ACLOperation, error) {
	return clusterfile.ParseOperation(text)
}

// ParseQuota reads the value of a quota.
func ParseQuota(text string) (float64, error) {
	return clusterfile.ParseQuota(text)
}

// Plan returns the steps that make a cluster as a file says, in the order in which to take them.
// They remove only what the file names with delete or unset. Brokers do not tell passwords, so a
// user who exists gets the file's password only with setPasswords.
func Plan(f *File, now *Cluster, setPasswords bool) ([]Step, []Mistake) {
	return clusterfile.Plan(f, now, setPasswords)
}

// Principal returns a principal as ACLs have it. A name without a type is that of a user.
func Principal(text string) string {
	return clusterfile.Principal(text)
}

// A Quota is an entry under quotas.
type Quota = clusterfile.Quota

// A Schema is an entry under schemas.
type Schema = clusterfile.Schema

// A SchemaReference says which version a name in a schema stands for.
type SchemaReference = clusterfile.SchemaReference

// A Secret says where a password is. One of its fields is set.
type Secret = clusterfile.Secret

// Settings are values that shall be set, and names that shall have no value of their own.
type Settings = clusterfile.Settings

// A Step changes one thing. Each field below Line is set for the kinds that have such a thing.
type Step = clusterfile.Step

// A Topic is an entry under topics.
type Topic = clusterfile.Topic

// A TopicState is a topic that exists.
type TopicState = clusterfile.TopicState

// A User is an entry under users.
type User = clusterfile.User
