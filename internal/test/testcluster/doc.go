// Package testcluster runs brokers for tests. [New] builds a cluster with production defaults. Its
// brokers are processes of this tree's varve, built once per test process, or run in the test's own
// process with the option of package inprocess. This package does not import the broker, so tests
// that only need a [Proxy] or a port link quickly. It also runs `varve dev` and the reference Kafka
// of testdata/kafka.
//
// A [Broker] belongs to the test that started it: it is stopped by a cleanup of that test, and the
// tail of its log is printed when the test failed. Methods end the test with t.Fatal when the
// process does not do what was asked in time; they are for the test's own goroutine and not for
// concurrent use. Starting again after Stop or Kill keeps directory and port, so that clients find
// the broker where it was.
//
// A program that is no test, such as bench, gets its brokers from [NewDev], [NewBroker] and
// [NewKafka], and calls the methods that begin with Try: they return errors.
//
// A package that starts a [Cluster] has testcluster.Main(testpg.Main(m)) as its TestMain.
package testcluster
