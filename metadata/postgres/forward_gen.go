// Code generated from the API of release cb6c68d2. DO NOT EDIT.
// That API is frozen. Change a body here only to keep its behaviour when the internal package changes.

package postgres

import (
	"context"
	"log/slog"

	"varve/internal/store/postgres"
	"varve/metadata"
)

// An ACLImport sorts the ACLs of another cluster that this one lacks.
type ACLImport = postgres.ACLImport

// AdoptRevival makes the database at url one that a restore has just filled: brokers refuse it
// until Store.EndRestore. A Refill may empty it from then on only if it is outdated, which means
// that the bucket has a later state. The caller has to hold LockRestore, and to have called
// PrepareRevival.
func AdoptRevival(ctx context.Context, url string, outdated bool) error {
	return postgres.AdoptRevival(ctx, url, outdated)
}

// An Arrival is an incoming topic as clients are to find it.
type Arrival = postgres.Arrival

// An ArrivingOffset is what a group has committed in the other cluster.
type ArrivingOffset = postgres.ArrivingOffset

// An ArrivingPartition has the offsets [Start, End) in the other cluster.
type ArrivingPartition = postgres.ArrivingPartition

// CheckCopy returns an error if this program cannot fill a database from a copy with that schema.
func CheckCopy(schema int) error {
	return postgres.CheckCopy(schema)
}

// CheckURL returns an error if brokers cannot use varve.metadata.url as it is written. It opens no
// connection.
func CheckURL(url string) error {
	return postgres.CheckURL(url)
}

// A Clock tells Postgres' time without asking for it each time, and whether deletions may go by it.
// It is for all that is deleted because of its age: a broker whose own clock is wrong must not
// forget what the cluster keeps. Run asks; Now is safe for concurrent use.
type Clock = postgres.Clock

// ClockTolerance is by how much clocks may differ that count as the same: more than one that
// nobody sets loses in a month, and little for what is kept for days.
const ClockTolerance = postgres.ClockTolerance

// Config of a Store.
type Config = postgres.Config

// CreatedTopic is metadata's: package server, which may not import this one, names it in the
// interface it declares.
type CreatedTopic = postgres.CreatedTopic

// An ErasedPlace is a finding, and what has become of it.
type ErasedPlace = postgres.ErasedPlace

// An ErasureBroker is how far a broker has come with an erasure.
type ErasureBroker = postgres.ErasureBroker

// An ErasureEntry is an erasure as the ledger lists it.
type ErasureEntry = postgres.ErasureEntry

// An ErasureRequest asks to erase the records of keys from a topic. Postgres never sees the keys.
type ErasureRequest = postgres.ErasureRequest

// An ErasureState is how far an erasure has come.
type ErasureState = postgres.ErasureState

// ErrGivenUp says that the copy of an incoming topic is no longer kept.
var ErrGivenUp = postgres.ErrGivenUp

// ErrNoErasure says that the database does not know an erasure.
var ErrNoErasure = postgres.ErrNoErasure

// ErrRemovedRecords says that a segment of a fork has records below the log start of its original.
var ErrRemovedRecords = postgres.ErrRemovedRecords

// ErrUnfinishedRestore refuses a database that a restore has begun to fill.
var ErrUnfinishedRestore = postgres.ErrUnfinishedRestore

// Examine asks the server of varve.metadata.url about itself. The database may be empty.
func Examine(ctx context.Context, url string) (*Server, error) {
	return postgres.Examine(ctx, url)
}

// A Hole is a range of offsets [From, To) behind the log start that no live segment has.
type Hole = postgres.Hole

// IncomingKept is for how long a copy stays to which nothing is added.
const IncomingKept = postgres.IncomingKept

// An IncomingTopic is being copied from another cluster, and does not exist for clients yet.
type IncomingTopic = postgres.IncomingTopic

// A KeptTopic was deleted, and can be restored until EndsAt.
type KeptTopic = postgres.KeptTopic

// A LedgerEntry says who has removed the offsets [BaseOffset, EndOffset) of a partition, or a whole
// topic. It stands for several removals if LastAt is later than FirstAt.
type LedgerEntry = postgres.LedgerEntry

// LockRestore keeps other restores away from the database at url until unlock is called, or the
// process ends. It fails if another one is at work there.
//
// The restore has to use locked. That context ends if Postgres has lost the lock, and its cause
// says so.
func LockRestore(ctx context.Context, url string) (locked context.Context, unlock func(), err error) {
	return postgres.LockRestore(ctx, url)
}

// MayHaveCommitted reports whether err is of a change that Postgres may have made all the same,
// because the answer to its COMMIT was lost.
func MayHaveCommitted(err error) bool {
	return postgres.MayHaveCommitted(err)
}

// Migrate brings the schema of the database at url to the newest version ("up"), takes the newest
// step back ("down"), or only looks ("version"), and returns the version then in force, 0 for none.
// Several at once are serialised by a lock in the database. A migration that was interrupted is
// taken up again: each is one transaction, so it has happened or it has not. While somebody else
// holds a table that it changes, pg_dump for example, it tries again and again, and tells log,
// which may be nil.
func Migrate(ctx context.Context, url string, direction string, log *slog.Logger) (version int, err error) {
	return postgres.Migrate(ctx, url, direction, log)
}

// NewScratch makes a Scratch in the database at url, and removes those whose process was killed.
// The role needs the right to create schemas there. Drop has to be called in the end.
func NewScratch(ctx context.Context, url string) (*Scratch, error) {
	return postgres.NewScratch(ctx, url)
}

// OverlapError says that another live segment covers some of the offsets: the database refused the
// commit.
type OverlapError = postgres.OverlapError

// PrepareRevival brings the schema of the database at url up to date, and returns an error if the
// database would refuse the writes of a restore. Its state stays as it is.
func PrepareRevival(ctx context.Context, url string, log *slog.Logger) error {
	return postgres.PrepareRevival(ctx, url, log)
}

// A Promise is what a leader says of an upload that was asked for (PromiseUpload).
type Promise = postgres.Promise

// ReadRevival describes the database at url, and changes nothing. Its schema may be an older one.
func ReadRevival(ctx context.Context, url string) (r Revival, err error) {
	return postgres.ReadRevival(ctx, url)
}

// ReadRevivalBrokers returns the brokers that the database at url has registered, and changes
// nothing. Its schema may be an older one.
func ReadRevivalBrokers(ctx context.Context, url string) (brokers map[metadata.BrokerID]*metadata.Broker, err error) {
	return postgres.ReadRevivalBrokers(ctx, url)
}

// A Refill puts the copy of a database (see Store.Dump) into an empty one.
type Refill = postgres.Refill

// A Remnant is what the bucket has of a partition: offsets from Start on and below End.
type Remnant = postgres.Remnant

// A Removal is a segment that was taken out of the history, and why.
type Removal = postgres.Removal

// A RemovedTotal sums what the bucket keeps of the removed records of a topic.
type RemovedTotal = postgres.RemovedTotal

// A Revival describes a database that somebody has brought back from a backup of Postgres.
type Revival = postgres.Revival

// A SchemaError says that the database lacks tables that this program needs. Migrate makes them.
type SchemaError = postgres.SchemaError

// A Scratch is an empty schema beside a cluster's own, in the same database, for a restore that is
// only tried.
type Scratch = postgres.Scratch

// SegmentTotal sums the live segments of one partition.
//
// Deprecated: Use [metadata.SegmentTotal].
type SegmentTotal = postgres.SegmentTotal

// A Server is what may trouble brokers later of the Postgres server that they use.
type Server = postgres.Server

// Sessions is what leases say at one moment, by Postgres's clock. It is for people and tools: a
// session that has ended does not fence by itself.
type Sessions = postgres.Sessions

// A SetBack is a committed offset of a group that was beyond the end of what is left of the log.
type SetBack = postgres.SetBack

// UnavailableError says that Postgres could not be asked, that its answer never came, or that it
// refused the statement whatever that asked for. errors.As finds it; it also is (errors.Is) the
// retriable Kafka error that clients get for the operation while Postgres is away.
type UnavailableError = postgres.UnavailableError

// WholeTopic is the Partition of an entry that tells of the deletion of a topic.
const WholeTopic = postgres.WholeTopic
