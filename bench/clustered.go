package main

import "time"

// A clusterRun is one measured life of one cluster.
type clusterRun struct {
	*cluster
	name   string // of the system
	size   int64  // bytes that a saturating run moves
	length time.Duration
	opt    clusterOptions
}

const rf3Partitions = 8

// replicated makes the topic of a run, and returns who leads what.
func (r *clusterRun) replicated() ([]target, error) {
	if err := r.createReplicated("bench", rf3Partitions, nil); err != nil {
		return nil, err
	}
	return r.led("bench")
}

// clustered are the measures of three brokers on this machine.
func clustered() []measure {
	all := []string{"varve", "varve-async", "kafka", "kafka-syncing"}
	return []measure{
		{name: "transactions-rf3", systems: []string{"varve", "kafka", "kafka-syncing"},
			about: "transactions as above, " +
				"with three replicas and min.insync.replicas=2; and the time until 10,000 new transactional ids have " +
				"their producer ids, 100 at a time", three: transactionsRF3},
		{name: "failover", systems: all, about: "kill -9 of a broker that is not the controller: " + probing,
			three: gapsOf(killed, false)},
		{name: "failover-controller", systems: all, about: "the same when it is the controller",
			three: gapsOf(killed, true)},
		{name: "cleanstop", systems: all, about: "SIGTERM to a broker that is not the controller, in the same way",
			three: gapsOf(stopped, false)},
		{name: "sigstop", systems: all, about: "SIGSTOP of a broker that is not the controller, SIGCONT after 15 s, " +
			"in the same way", three: gapsOf(suspended, false)},
		{name: "rejoin", systems: []string{"varve-tiered"},
			about: "a broker whose disk is emptied comes back under its node id: from exec to all 8 partitions of a " +
				"topic with " +
				"three replicas in sync, by MB of the topic in the bucket; there is 32 MiB or less of each partition " +
				"on " +
				"the local disks", three: rejoin},
		{name: "pgload", systems: []string{"varve"},
			about: "transactions of Postgres per broker and second: with partitions (three replicas) that nobody " +
				"uses, and while 10 MB/s " +
				"are produced in batches of 16 KiB; the watching itself makes one in all", three: pgload},
		{name: "pg-commits", systems: []string{"varve"},
			about: "transactions of Postgres per second with 100 offset commits a second, of groups with one " +
				"coordinator and with three", three: pgCommits},
		{name: "elect-10k", systems: []string{"varve", "kafka"},
			about: "kill -9 of a broker that is not the controller, until Metadata of a surviving one names other " +
				"leaders for all that it led (first: for one of them); fenced: what a Varve broker logged, with the " +
				"time " +
				"of the transaction that fences and elects", three: elect},
	}
}

const probing = "every partition (three replicas, min.insync.replicas=2, acks=all) gets one small record about every " +
	"50 ms, 20 partitions a client, one connection from each " +
	"client to each broker, one request in flight; after an error or a move of the leader it pauses 10 ms, asks a " +
	"surviving broker for Metadata, and takes current leaders " +
	"from answers (KIP-951); longest time without an acknowledgement, median and worst of the partitions that the " +
	"broker led and of those that it followed, " +
	"and the mean time between two acknowledgements before the fault"
