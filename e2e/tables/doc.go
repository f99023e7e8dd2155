// Package tables compares what query engines read from tables with what a read_committed consumer reads from topics.
//
//	make test-tables
package tables
