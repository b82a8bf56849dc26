// Package setup tests "stadion setup" on machines that consist of Linux namespaces. A script takes the place of systemd. It
// runs the real units with their users, capabilities and environment files, but without their sandbox. The tests need root.
package setup
