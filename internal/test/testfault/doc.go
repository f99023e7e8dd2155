// Package testfault interrupts an operation at each of its writes, to the bucket and to a real
// Postgres.
//
// Each counts the writes, and tells the test's story once for each write and each Kind of fault. A
// Process stands between the operation and what it writes to. A Cluster is what the operation works
// on: it makes topics, lets time pass, and reads all records back.
package testfault
