// Package restore dumps the database, loads a backup, and makes the result agree with the bucket.
package restore
