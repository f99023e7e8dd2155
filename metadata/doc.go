// Package metadata holds the cluster's metadata as values: brokers, topics, partitions, remote
// segments, and the immutable Image of them all at one version. It also has the pure rules that
// change them, such as placement, election and registration.
//
// It has no clock, no goroutine and no log, and knows neither files nor the wire protocol. The
// state itself lives in Postgres: package internal/store/postgres. Package membership keeps each broker's
// Image current.
package metadata
