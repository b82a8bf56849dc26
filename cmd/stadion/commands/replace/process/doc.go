// Package process finds the Marathon that runs on this machine, and reads its settings and the files that they name.
//
// Any user can start a program whose command line looks like Marathon's, and a machine can run several Marathons. Find therefore
// connects to an address that the caller knows to be Marathon's, and accepts only the process that holds the other end of that
// connection. The caller usually is root while Marathon is not, so files are opened with the permissions of Marathon's process.
package process
