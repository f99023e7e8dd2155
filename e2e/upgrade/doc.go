// Package upgrade holds every later version to what the released ones promised: what people stored
// with a release opens whole, brokers of both run side by side while they are replaced one by one,
// in either direction, and settings, command lines and tools' output go on working. It is a test
// package. The released binaries are built from this repository's own history, once into the user's
// cache, so the clone must have it:
//
//	go test -tags e2e ./e2e/upgrade                              all releases
//	go test -tags e2e ./e2e/upgrade -run TestUpgrade -logs -v    prints what the brokers said, too
//
// With VARVE_TEST_LEVEL=ci, the disks, database and bucket of every release are opened in place, and its feature level
// is raised. Formats 3 to 5 are also restored from the bucket. Only the newest release is upgraded and rolled back
// under load, and only 0.4.0 hands a compacted log over.
//
// A new release is one more line in releases, and a test of its new formats.
package upgrade
