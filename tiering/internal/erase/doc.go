// Package erase does a broker's part of erasures: it removes the records of some keys from segments, tail objects,
// old versions and local logs.
package erase
