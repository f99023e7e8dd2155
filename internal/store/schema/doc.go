// Package schema migrates and checks the tables and the privileges on them, and has the SQL
// expressions that several packages share.
package schema
