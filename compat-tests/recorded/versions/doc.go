// Package versions replays the recordings of Marathon 1.4 to 1.8 and 1.11 against a server with the matching
// compatibility version, and tests what depends on that version from the outside.
//
// Each file in testdata holds the definitions that were sent to a real Marathon, its responses to every read route and
// to some writes, and one event of each type. record.py creates such a file. differences.txt summarizes how 1.4, 1.5,
// 1.6 and 1.8 differ from 1.11.
package versions
