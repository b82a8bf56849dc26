// Package startup suspends the garbage collector while the program's packages are initialized.
//
// The initializers allocate about 10 MiB, most of it in libraries. That would cause three collections, and a quarter of the CPU time
// of a short command. Go initializes this package early, because it imports little. It must not import more.
package startup

import "runtime/debug"

var gcPercent = debug.SetGCPercent(-1)

// Finish restores the garbage collector. The function main must call it first.
func Finish() { debug.SetGCPercent(gcPercent) }
