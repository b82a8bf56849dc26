// Package restoration compares a backup with the current state, and describes the changes that a restore would make.
package restoration
