// Package erase stores erasure requests, their progress and their receipts.
package erase
