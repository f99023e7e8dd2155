package metadata

import (
	"time"

	"github.com/google/uuid"
)

// NewTopic is a topic to create, checked already: the name is valid, the counts are set, the
// configs parse.
type NewTopic struct {
	Name string
	// Assignment[p] lists the replicas of partition p, preferred leader first.
	Assignment [][]BrokerID
	Configs    map[string]string
	// Manual is true if a client has chosen Assignment: the topic is not balanced for a while.
	Manual bool
}

// TopicRef names a topic by id or, if that is uuid.Nil, by name. With both, a topic that was
// created again under the same name is not meant.
type TopicRef struct {
	Name string
	ID   TopicID
}

// ConfigResource is what a configuration belongs to: a topic, a group, or else a broker.
type ConfigResource struct {
	Topic  string   // empty for a broker or a group
	Group  string   // empty for a broker or a topic
	Broker BrokerID // NoBroker: the default of all brokers
}

// ConfigEdit sets (Value) or removes (Value nil) one configuration key.
type ConfigEdit struct {
	Name  string
	Value *string
	// Stands is true if the edit holds only as long as the key has the value Was (nil: not set),
	// from which Value was made. It is refused if the key has another one by now.
	Stands bool
	Was    *string
}

// Registration is what a broker tells when it joins the cluster.
type Registration struct {
	ID          BrokerID
	Incarnation uuid.UUID // new for every process
	// Host and Port are the address for brokers of an earlier release, which do not know Endpoints.
	Host        string
	Port        int32
	Endpoints   []Endpoint // one for each listener, all with different names
	Rack        string
	Dirs        []DirID
	Generations map[DirID]int64 // in which each of Dirs is, 0: none
	// Durable is true if what this process acknowledges is on its disks (varve.durability=fsync).
	Durable bool
	// Rejoin is true if this process was registered already and may have lost its epoch. It must
	// not push out a live successor.
	Rejoin bool
	// AutoID and Cordoned are as in Broker.
	AutoID   bool
	Cordoned []DirID
}

// Suspicion is what a live broker has found out about another one: that its process is gone, or
// that it says nothing.
type Suspicion struct {
	By      BrokerID
	ByEpoch BrokerEpoch
	Suspect BrokerID
	Epoch   BrokerEpoch // of the suspect
	// Unheard is for how long the suspect must have sent no heartbeat to the database either.
	// Silence towards one broker alone proves nothing. Zero: its heartbeats do not matter, as its
	// host refuses connections.
	Unheard time.Duration
}

// Renewal is what the controller learns when it renews its lease.
type Renewal struct {
	Held           bool  // the lease; if not, the controller's epoch is over, and the rest means nothing
	SessionExpired bool  // a broker has to be fenced
	Version        int64 // of the metadata
}

// ElectionType is the kind of leader election that ElectLeaders asks for.
type ElectionType int8

const (
	ElectPreferred ElectionType = 0
	ElectUnclean   ElectionType = 1
)

// DirAssignment says in which log directory a broker keeps its replica of a partition.
type DirAssignment struct {
	TopicPartition
	Dir DirID
	// Moved is true if the broker has just moved the log there, with all that it had in the
	// directory that is known. That one may fail at any time from then on.
	Moved bool
}

// ISRChange is what a leader wants the in-sync set of its partition to become. The write is fenced
// by both epochs.
type ISRChange struct {
	TopicPartition
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []ISRMember
	BucketInSync   bool // see Partition
}

// ISRMember is a replica with the registration in which the leader saw it catch up.
type ISRMember struct {
	ID    BrokerID
	Epoch BrokerEpoch // -1: not known
}

// ISROutcome is the partition as it is now, or why nothing was changed (a *kerr.Error, wrapped).
type ISROutcome struct {
	Partition *Partition
	Err       error
}

// CreatedTopic is the outcome of creating one topic: its id, or why it was not created (a
// *kerr.Error, wrapped).
type CreatedTopic struct {
	ID  TopicID
	Err error
}
