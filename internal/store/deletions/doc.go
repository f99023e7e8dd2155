// Package deletions keeps the deletion log: who removed which records or topics, when and why.
package deletions
