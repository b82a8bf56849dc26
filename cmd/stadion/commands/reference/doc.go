// Package reference generates the reference pages of the manual from the tables in the code. It is not part of the
// binary. A test in package commands checks that the pages are current, and "make docs" rewrites them.
//
// Each page starts with a handwritten introduction. Everything after Marker is generated.
package reference
