// Package membership is this broker's life in the cluster. A Node registers the broker, keeps its
// session, looks into the suspected deaths of others and does the controller's work while it holds
// that role. A Publisher keeps the broker's metadata.Image current, and remembers what it has seen,
// for the database may forget its last commits.
//
// What is decided lives in package metadata, as pure rules. What is asked of the database are
// interfaces here, which internal/store/postgres implements. Only the binary uses this package: other
// rooms are told of images, or get a function.
package membership
