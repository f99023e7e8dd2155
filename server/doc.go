// Package server speaks the Kafka protocol: listeners, framing, one file per API key.
//
// # Connections
//
// One goroutine per connection reads requests and starts them in order (conn.go). A handler answers
// at once, or returns a wait that runs on a goroutine of its own, so that the next request does not
// wait for it. Answers leave in request order: the goroutine that completes the oldest outstanding
// request writes it, and those behind it that are complete (answers.go).
//
// Requests and answers that have not left are bounded by number and bytes. At the bounds the
// connection is not read, so a peer that sends and does not read piles up nothing. When the server
// stops, waits for news end and are answered.
//
// A handler that changes metadata runs to its end before the next request of the connection is
// started. A client that pipelines a change and a question gets what it would get from Kafka, which
// serves one request at a time.
//
// # Frames and memory
//
// A frame is a 4-byte size and that many bytes: a request header and a body. What a peer claims
// costs nothing. An impossible size, an unknown API or version closes the connection before memory
// is spent (ApiVersions alone is answered in a version that is not served). The memory of a large
// frame grows as its bytes come (frame.go), and array counts are checked against the bytes that are
// there (decode.go). Large requests without records are decoded one at a time, and beside them one
// of the APIs that take Postgres or the bucket.
//
// Requests of APIs marked alias live in pooled frames, and are dead once answered. All others are
// ordinary memory that a handler may keep.
//
// # Who asks, and what for
//
// Every request knows the listener by which its client came in, and who the client is (caller).
// Each API declares the rights that it needs (rights.go). The connection refuses clients that lack
// a right on the cluster. Server.screen takes topics and groups out of a request to which the
// client has no right, so that handlers never see them. Where Kafka has rules of its own, the
// handler asks by itself (api.asks).
//
// # Errors
//
// The room that knows what is wrong returns a kafkaerr.Error, with the sentence that the client
// reads. Handlers pass errors through Server.code, the one place that makes them Kafka error codes
// and logs those that have none, and through explain. A panic in a handler is logged, and closes
// its connection.
//
// # Adding an API
//
// Copy 37_create_partitions.go to NN_name.go: a package-level register call, a handler that answers
// item by item, and a store interface if the API changes the metadata. ApiVersions advertises it,
// and go test -run TestAPIDocs -update lists it in docs/apis.md.
package server
