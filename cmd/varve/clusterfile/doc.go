// Package clusterfile reads the file of `varve apply` and plans its changes. It is the released API of
// internal/client/clusterfile, and gains no names.
package clusterfile
