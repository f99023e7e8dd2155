// Package schemas stores the change log of the schema registry. It does not look into the entries.
package schemas
