// Package frame holds the parts that all subcommands share: parsing flags, reading input, logging and exit codes.
package frame
