package config

import (
	"math"
	"time"
)

// TopicBalance is the topic setting with which a topic opts out of balancing.
const TopicBalance = "varve.balance.enable"

// Balance has the settings of the moves that the controller starts.
type Balance struct {
	Mode         string        // varve.balance; empty: the cluster's default
	RateBytes    int64         // varve.balance.rate.bytes, per broker and second
	MaxMoves     int           // varve.balance.max.moves
	ManualHold   time.Duration // varve.balance.manual.hold.ms
	ReplaceAfter time.Duration // varve.replace.after.ms
}

func balanceOf(text func(name string) string, number func(name string) int64) Balance {
	return Balance{
		Mode:         text("varve.balance"),
		RateBytes:    number("varve.balance.rate.bytes"),
		MaxMoves:     int(number("varve.balance.max.moves")),
		ManualHold:   Milliseconds(number("varve.balance.manual.hold.ms")),
		ReplaceAfter: Milliseconds(number("varve.replace.after.ms")),
	}
}

func balanceTable() []Def {
	return []Def{
		{Name: "varve.balance", Type: String, Broker: true, Dynamic: true,
			Check: oneOf("varve.balance", false, "off", "repair", "full"),
			Doc: "Which replicas the controller moves. off: only those of draining brokers. repair: also those of " +
				"dead brokers and of failed or full disks, and for rack spread. full: it also evens out replicas, " +
				"leaders and traffic. Not set: full, but off in a cluster created by a version without this setting."},
		brokerNumber("varve.balance.rate.bytes", Long, "104857600", true, 1, math.MaxInt64,
			"Max bytes per second that a broker copies for the moves that the controller starts."),
		brokerNumber("varve.balance.max.moves", Int, "32", true, 1, 10_000,
			"Max replicas that a broker sends or receives at a time for the moves that the controller starts."),
		brokerNumber("varve.balance.manual.hold.ms", Long, "3600000", true, 0, math.MaxInt64,
			"How long a topic is not balanced after a client has chosen its replicas, in ms. The topic setting "+
				TopicBalance+"=false keeps them for good."),
		brokerNumber("varve.replace.after.ms", Long, "900000", true, 0, math.MaxInt64,
			"How long a broker may be absent before its replicas are replaced, in ms. A new broker in its rack "+
				"cuts the wait to a minute. Not set: two minutes for brokers without node.id, and at most 30 s for "+
				"stopped brokers of partitions below min.insync.replicas."),
	}
}
