// Package upload brings sealed segments into the bucket. It leaves logs that were compacted on a disk to a Copier.
package upload
