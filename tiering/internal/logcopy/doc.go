// Package logcopy has all that concerns logs which replicas compact on their disks, as they do below feature level 5:
// their copies in the bucket (update.go), the handover to compaction in the bucket (handsOver), and what a restore
// makes of old copies (chain.go).
//
// Only package tiering imports it. Uploads and the other jobs know it as an upload.Copier and as tier.Copies.
package logcopy
