// Package tables keeps the state of Iceberg tables (docs/internals/format/table.md).
//
// A write locks the row of its table, and then rows that belong to it. Only Promote locks a second table.
// None raises meta_version. Statements name the states of objects by the numbers of table.State.
//
// # Finding files by offset
//
// Large live files are put into groups in the order of their commits, and each group has offset bounds per partition.
// A search reads the files of the groups that it overlaps, the files after the last group, and the small and staged
// ones. Commits need not know of groups: a new file sorts after the last group, and a removed one only leaves bounds
// too wide, until Trim shrinks them. So results are the same beside older brokers, and after a restore without groups.
package tables
