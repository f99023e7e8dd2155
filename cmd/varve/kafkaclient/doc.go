// Package kafkaclient reads where brokers are and how to log in, from Kafka's client settings or the
// short names of -X. It is the released API of internal/client/kafkaclient, and gains no names.
package kafkaclient
