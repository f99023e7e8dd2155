// Package image loads a metadata.Image, and reads, locks and saves the rows that it is made of.
package image
