// Package registry tests the schema registry with real clients, and its Avro rules against Confluent's Java client.
//
//	make test-registry
package registry
