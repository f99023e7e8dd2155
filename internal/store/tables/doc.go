// Package tables keeps the state of Iceberg tables (docs/format/table.md).
//
// A write locks the row of its table, and then rows that belong to it. It locks nothing else, and raises no
// meta_version. Statements name the states of objects by the numbers of table.State.
package tables
